// The changes that a client has made locally in directories that it holds, as they travel to the
// MDS and into its log. Plain values. See docs/design/async-dirops.md.
#pragma once

#include <linux/fs.h>

#include <cstddef>
#include <cstdint>
#include <string>

#include "trainfs/protocol/changes.h"
#include "trainfs/types.h"

namespace trainfs {

inline constexpr size_t kBatchChangesMax = 512;
inline constexpr size_t kBatchedObjectsMax = 64;  // in ReportOp::exists of a batched report
inline constexpr size_t kHoldsPerSessionMax = 128;
inline constexpr uint32_t kNumbersPerGrantMax = 256;

// A directory with one of these flags has no asynchronous operations.
inline constexpr uint32_t kFlagsAgainstHolds =
    FS_IMMUTABLE_FL | FS_APPEND_FL | FS_SYNC_FL | FS_DIRSYNC_FL;

struct BatchedChange {
  // The values are wire and log format.
  enum class Kind : uint8_t {
    kCreate,      // a regular file with a reserved inode number; the session has it open
    kUnlink,      // the only name of a regular file
    kReport,      // as Operation.report
    kRelease,     // as Session.release
    kReturnHold,  // ends the hold of `directory`
  };

  Kind kind = Kind::kCreate;
  InodeId directory = {};  // kCreate, kUnlink, kReturnHold
  InodeId inode = {};      // all but kReturnHold

  // kCreate and kUnlink.
  std::string name = {};
  uint32_t uid = 0, gid = 0;  // of the caller
  Time time = {};             // the client's estimate of the MDS's clock

  // kCreate.
  uint32_t permissions = 0;  // with the umask applied
  bool writing = false;

  ReportOp report = {};  // kReport

  bool changesEntry() const { return kind == Kind::kCreate || kind == Kind::kUnlink; }
};

}  // namespace trainfs
