// Records of work that an MDS otherwise cleans up only at the end of a session. See records.h for
// the rules.
#pragma once

#include <array>
#include <cstdint>

#include "client/records/record_file.h"
#include "trainfs/types.h"

namespace trainfs::client {

// One fact about a directory with asynchronous operations.
struct HoldRecord {
  static constexpr RecordKind kKind = RecordKind::kHold;
  enum class Fact : uint8_t {
    kHold = 1,    // the session may hold it; no other field is set
    kCreate = 2,  // an acknowledged change that the MDS may not have; see BatchedChange
    kUnlink = 3,
    // From version 2 of the records on.
    kMkdir = 4,
    kRmdir = 5,
    kSymlink = 6,  // the target follows the name, up to a NUL or the end of the array
    kSetAttr = 7,  // `name` holds a Setting
    // From version 5 on. A Renaming is at the end of `name`.
    kRename = 8,  // the new name follows the old one; `permissions` is its length
    kLink = 9,
    kUnlinkExtra = 10,
  };
  struct Renaming {
    InodeId otherDirectory, replaced;
  };
  struct Setting {
    uint32_t mask = 0, mode = 0, uid = 0, gid = 0;
    int64_t atimeSeconds = 0, mtimeSeconds = 0;
    uint32_t atimeNanoseconds = 0, mtimeNanoseconds = 0;
  };
  static constexpr size_t kTextBytes = 260;

  InodeId directory;
  InodeId inode;
  uint64_t number = 0;  // orders the changes
  // The request that carries the change, if `sequence` is not 0. That field is written last.
  SessionId session;
  uint64_t sequence = 0;
  int64_t seconds = 0;
  uint32_t nanoseconds = 0;
  uint32_t uid = 0, gid = 0, permissions = 0;
  uint16_t slot = 0;
  Fact fact = Fact::kHold;
  uint8_t nameBytes = 0;
  std::array<char, kTextBytes> name = {};
};
static_assert(sizeof(HoldRecord) == 328 && kNameBytesMax == UINT8_MAX);

// One fact about the move of a file.
struct MoveRecord {
  static constexpr RecordKind kKind = RecordKind::kMove;
  enum class Fact : uint8_t {
    kMove = 1,    // the MDS may have a move with this token
    kTarget = 2,  // that move may be writing this object
    kJob = 3,     // a planned restart waits for a job of `tfs`; a successor ignores it
  };
  InodeId inode;
  uint64_t token = 0;
  uint32_t generation = 0, stripe = 0;
  ChainId chain;
  uint8_t component = 0;
  Fact fact = Fact::kMove;
};
static_assert(sizeof(MoveRecord) == 32);

}  // namespace trainfs::client
