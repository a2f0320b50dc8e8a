// Finds the path of a directory, and the pin that its files inherit. The part of a path that this
// MDT stores is always current. The part above it comes from other MDTs and is cached for a few
// seconds. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "mds/maintenance/policy/policy_parts.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/names.h"
#include "trainfs/protocol/cluster_config.h"

namespace trainfs::mds {

// The inode's own pin.
std::optional<Tier> pinOf(const View& view, const InodeRecord& record);

class DirectoryPaths {
 public:
  explicit DirectoryPaths(const PolicyParts& parts) : parts_(parts) {}

  struct Found {
    std::optional<std::string> path;  // empty for the root; none if it is unknown or not wanted
    std::optional<Tier> pin;          // of the nearest directory on this MDT that has one
    std::optional<Way::Above> stale;  // fetch() would make the path current
  };
  Found find(const View& view, InodeId directory, bool wantsPath) const;

  // Never fails, and waits only briefly for an MDT that is down. The former path then stays.
  kj::Promise<void> fetch(Way::Above above);

 private:
  struct Remote {
    std::optional<std::string> path;
    kj::TimePoint expires = kj::origin<kj::TimePoint>();
  };
  using Key = std::pair<InodeId, uint64_t>;
  static Key keyOf(const Way::Above& above) { return {above.at.parent, above.at.place.cookie()}; }
  void addRemotePart(Found& found, const Way::Above& above, const std::string& below) const;

  PolicyParts parts_;
  std::map<Key, Remote> remote_;
};

}  // namespace trainfs::mds
