// Lets restic skip the files that have not changed since the last full backup. Clones have new
// inodes and ctimes, so it goes by size and mtime alone. The functions throw Failure.
#pragma once

#include <string>

#include "backup/capture/backup_image.h"
#include "backup/capture/state_store.h"

namespace trainfs::tfs {

// The key is what restic compares, and the value what else shows a change.
backup::SortedIndex::Pair changeStampOf(const backup::ManifestEntry& file);

struct ParentSearch {
  const FileBackupContext& context;
  const StateStore& states;
  const backup::ClassState& last;
  Repository& repository;
  const BackupImage& image;
  int64_t seconds;
};
// Returns the backup that restic may take unchanged files from, or an empty string. If files have
// changed without a new size or mtime, that is a new step in which they have another mtime.
std::string prepareParent(const ParentSearch& search);

}  // namespace trainfs::tfs
