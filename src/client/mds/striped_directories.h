// Which MDTs have the names of directories, as far as this client was told: of those that only
// their own MDT has nothing is kept. What is known may be old or forgotten, for an MDT that does
// not have a name says so. Any thread.
#pragma once

#include <atomic>
#include <mutex>
#include <string_view>
#include <unordered_map>

#include "client/mds/mds_client.h"

namespace trainfs::client {

class StripedDirectories {
 public:
  static constexpr size_t kMost = 64 * 1024;

  void learn(const Node& directory);  // as `getattr` tells of it
  void forget(InodeId directory);

  uint16_t mdtOf(InodeId directory, std::string_view name) const;
  // That has the names after a cookie.
  uint16_t mdtAfter(InodeId directory, uint64_t cookie) const;

 private:
  struct Known {
    DirectoryStripes stripes;
    uint64_t hashSeed = 0;
  };
  template <typename Hash>
  uint16_t find(InodeId directory, Hash hash) const;

  mutable std::mutex mutex_;
  std::unordered_map<InodeId, Known> known_;
  std::atomic<size_t> count_{0};
};

// Adds what another MDT says of the directory: what has come and gone among the names that it has.
void addPart(Node& directory, const Node& part);

}  // namespace trainfs::client
