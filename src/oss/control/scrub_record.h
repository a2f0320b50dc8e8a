// The scrubber's progress on one OST, and the file that keeps it over a restart.
// Format: docs/formats/ost.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::oss {

inline constexpr const char* kScrubFile = "index/scrub";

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
  static constexpr uint64_t kObjectDone = ~uint64_t{0};

  ScrubStatus status;
  int64_t createdSeconds = 0;  // when the schedule began
  // A running pass continues at this block of this object.
  ObjectId object;
  uint64_t nextBlock = 0;  // kObjectDone: at the next object

  bool operator==(const ScrubRecord&) const = default;
};

std::string encodeScrubRecord(const ScrubRecord& record);
// Returns nothing if the bytes are corrupt or of another version.
std::optional<ScrubRecord> decodeScrubRecord(std::string_view bytes);

// A missing or corrupt file gives an empty record.
ScrubRecord loadScrubRecord(const std::string& path);

// `spread` differs between targets, and places the first pass within the interval.
bool isScrubDue(const ScrubRecord& record, uint64_t intervalSeconds, uint64_t spread,
                int64_t nowSeconds);

}  // namespace trainfs::oss
