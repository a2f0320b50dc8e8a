// The scrubber's progress on one OST, and the file that keeps it over a restart.
// Format: docs/formats/ost.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

// Describes the pass that is running, or else the last one. Times are Unix times; 0 means never.
struct ScrubStatus {
  static constexpr size_t kCorruptObjectsMax = 16;

  bool running = false;
  int64_t startedSeconds = 0;
  int64_t finishedSeconds = 0;  // of the last complete pass
  uint64_t objectsDone = 0;
  uint64_t objectsTotal = 0;  // an estimate
  uint64_t bytesDone = 0;
  uint64_t repaired = 0;                 // objects
  uint64_t corrupt = 0;                  // objects that could not be repaired
  std::vector<ObjectId> corruptObjects;  // the first of them

  bool operator==(const ScrubStatus&) const = default;
};

struct ScrubRecord {
  ScrubStatus status;
  int64_t createdSeconds = 0;  // when the schedule began
  // A running pass continues at this block of this object, or at the next object.
  ObjectId nextObject;
  uint64_t nextBlock = 0;

  bool operator==(const ScrubRecord&) const = default;
};

std::string encodeScrubRecord(const ScrubRecord& record);
// Returns nothing if the bytes are corrupt or of another version.
std::optional<ScrubRecord> decodeScrubRecord(std::string_view bytes);

// When the next pass is due. `spread` is a number that differs between targets. The interval is
// not 0.
int64_t scrubDueSeconds(const ScrubRecord& record, uint64_t intervalSeconds, uint64_t spread);

}  // namespace trainfs::oss
