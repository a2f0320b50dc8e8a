// What the MDS asks a client to forget because another one is about to change it. Wire: mds.capnp,
// Recall.
#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "trainfs/types.h"

namespace trainfs {

// The order is the wire's.
enum class Kept : uint8_t {
  kNames,       // one of a directory, there or absent; or all
  kAttributes,  // of an inode, and its extended attributes
  kData,        // of a file: these, its layout and its contents
  kDirectory,   // names, and kData of all that is kept by that directory's delegation
  kEverything,
};

// In one call. One change makes a few things out of date.
inline constexpr uint32_t kRecallsMax = 1024;

struct Recall {
  Kept what = Kept::kEverything;
  InodeId inode;          // kEverything: none
  std::string name = {};  // kNames: empty, if it is all of them
  friend auto operator<=>(const Recall&, const Recall&) = default;
};

}  // namespace trainfs
