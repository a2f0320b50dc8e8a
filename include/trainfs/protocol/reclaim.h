// What a client tells a server that has begun to lead, so that it may go on keeping what it keeps.
// Wire: mds.capnp, Reclaim.
#pragma once

#include <cstddef>
#include <vector>

#include "trainfs/types.h"

namespace trainfs {

// Delegations of one session, and as many files. Who has more reclaims nothing.
inline constexpr size_t kReclaimedMax = 128 * 1024;

struct Reclaim {
  struct Delegation {
    InodeId directory;
    InodeId newest;  // of the inodes that are kept by it; none: only names are
    friend bool operator==(const Delegation&, const Delegation&) = default;
  };
  std::vector<Delegation> delegations;
  std::vector<InodeId> filled;  // files of which pages are kept although others write them
  friend bool operator==(const Reclaim&, const Reclaim&) = default;
};

}  // namespace trainfs
