// One step of an object clone, as the index describes it (docs/formats/ost.md). The source may
// belong to another data worker, so only its clean record counts: that describes exactly what its
// file holds, and is marked dirty before the file changes.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "oss/store/object_index.h"

namespace trainfs::oss {

// A step has the data of at most this many chunks, 252 MiB.
inline constexpr uint64_t kCloneStepChunks = 8;

struct CloneStep {
  // Nothing if the source has no clean, readable record, or if no step starts there.
  static std::optional<CloneStep> read(ObjectIndex::Reader& index, const ObjectId& source,
                                       uint64_t offsetBytes);

  // Whether the source has not changed since read().
  bool isCurrent(ObjectIndex::Reader& index) const;
  // Equal on two OSTs if the step has the same effect on both. Never 0.
  uint64_t digest() const;

  ObjectId source;
  ObjectRecord record;  // of the source
  // The step ends where this range ends. Between its start and this range, the source has zeros.
  FileRange data;
  std::vector<uint64_t> checksums;  // one for each block of `data`
};

}  // namespace trainfs::oss
