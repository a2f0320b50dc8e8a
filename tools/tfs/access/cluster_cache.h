// The status of each file system that a tree walk meets, fetched when a layout first needs it.
// Owned by one command.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "admin/cluster/cluster.h"

namespace trainfs::tfs {

class ClusterCache {
 public:
  explicit ClusterCache(const char* command) : command_(command) {}

  // The status of the file system of `path`, valid until the next call. It is fetched again if it
  // lacks a chain of `layout`. Returns null if the MDS cannot be queried, and warns about that
  // once.
  const ClusterStatus* statusFor(const std::string& path, const Layout& layout);

 private:
  struct Entry {
    ClusterStatus status;
    std::set<uint32_t> asked;  // chains that have caused a fetch; each does so only once
  };

  const char* const command_;
  std::optional<std::vector<Mount>> mounts_;
  std::map<std::string, Entry> entries_;  // by mount point
};

}  // namespace trainfs::tfs
