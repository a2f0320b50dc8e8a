// What LossLedger records for a successor. See records.h for the rules.
#pragma once

#include <array>
#include <cstdint>

#include "client/records/record_file.h"
#include "trainfs/types.h"

namespace trainfs::client {

// An inode that has lost changes or, with a name, one entry of such a directory.
struct LostChangeRecord {
  static constexpr RecordKind kKind = RecordKind::kLostChange;
  static constexpr uint32_t kFirstVersion = 3;

  InodeId inode;
  // With a name: the inode that the lost change has made, if any, or LossLedger::kNewName.
  // Without one: the nearest inode at or above this one whose rename has failed for the loss.
  InodeId other;
  int64_t seconds = 0;  // by BootClock
  uint8_t parts = 0;    // LossLedger::Part
  bool isReported = false;
  bool isRenameRefused = false;  // only with a name
  uint8_t nameBytes = 0;
  std::array<char, 260> name = {};
};
static_assert(sizeof(LostChangeRecord) == 288);

}  // namespace trainfs::client
