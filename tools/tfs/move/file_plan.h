// What `tfs migrate` does with one file: move it, encode it, or leave it. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "admin/cluster/cluster.h"
#include "tfs/move/target_layout.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

struct FilePlan {
  enum class Kind : uint8_t { kMove, kEncode, kInPlace, kTooSmall };
  Kind kind = Kind::kMove;
  // For kEncode, only its `parity` and the pool of its last component count.
  Layout target = {};
  std::string error = {};  // not empty: why the change does not apply to this file

  bool hasWork() const { return error.empty() && (kind == Kind::kMove || kind == Kind::kEncode); }
  const std::string& pool() const { return target.components.back().pool; }
};

// An encoded file stays encoded, unless the change asks for copies. With `force`, a replicated file
// moves even if it is in place.
FilePlan planFor(const Layout& present, uint64_t sizeBytes, const LayoutChange& change, bool force,
                 const ClusterStatus& status);

}  // namespace trainfs::tfs
