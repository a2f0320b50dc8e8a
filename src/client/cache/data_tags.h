// What cached file data depends on besides the file's attributes: the generations of the MDTs, and
// the data tags of the chains. One of these changes whenever servers may have gone back to an
// earlier state. docs/design/disk-cache.md has the reasoning. Client owns it. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <unordered_map>
#include <unordered_set>

#include "client/base/striped_mutex.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/types.h"

namespace trainfs::client {

class DataTags {
 public:
  using Chains = std::unordered_set<uint32_t>;  // ChainId::value

  // Takes what MdsEvents::mapChanged() gets. Returns the chains that may have lost data.
  Chains update(const ClusterMap& map);

  // The same in every process until a server of the file loses data. Nothing: a tag is unknown, or
  // the file system still admits programs that can change data without changing the attributes.
  std::optional<uint64_t> ofFile(InodeId file, const Layout& layout) const;

  // The chains that do not serve now, and so may return with other data.
  Chains unavailable() const;

 private:
  struct State {
    uint64_t tag = 0;  // the last one that an MDS has reported
    bool serves = false, lost = false;
    bool tagged = false;  // the chain has not served without a tag since
  };
  bool take(uint32_t chain, State now);

  mutable StripedMutex mutex_;
  FeatureLevel level_ = 0;
  std::map<uint16_t, uint64_t> generations_;    // by MDT
  std::unordered_map<uint32_t, State> chains_;  // one for each OST and chain in MDT0's map
};

}  // namespace trainfs::client
