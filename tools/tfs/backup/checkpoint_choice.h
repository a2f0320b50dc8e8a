// Chooses the recovery checkpoint that `tfs recover` restores. Pure.
#pragma once

#include <string>
#include <vector>

#include "backup/repository.h"

namespace trainfs::tfs {

struct CheckpointChoice {
  StoredBackup checkpoint;
  std::string doubt;  // if not empty: why it may be of another file system than the one meant
};

// The last one until `seconds` among `backups`, which are in the order of their making.
// `fileSystem` is a prefix of an ownerName(), or empty for the only UUID that the checkpoints have.
// Throws Failure: ENOENT if there is none, and EINVAL if there are several UUIDs to choose from.
CheckpointChoice chooseCheckpoint(const std::string& destination,
                                  const std::vector<StoredBackup>& backups,
                                  const std::string& fileSystem, int64_t seconds);

}  // namespace trainfs::tfs
