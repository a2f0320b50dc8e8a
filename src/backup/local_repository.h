// Repairs of a repository in a directory that restic does not make. Each is safe while another
// program uses the repository. Only removeSnapshotFile() reports errors, by throwing Failure.
#pragma once

#include <string>

namespace trainfs::tfs {

// `restic init` refuses a directory in which it was killed before. This removes the keys of a
// repository that has no configuration and nothing that they could decrypt.
void removeUnfinishedRepository(const std::string& repository);
// Removes the temporary files of killed uploads, which `restic prune` does not see.
void removeAbandonedUploads(const std::string& repository);
void removeSnapshotFile(const std::string& repository, const std::string& id);

// A prune writes a lock and a new index before it frees space. A file reserves the space for them.
void fillSpaceReserve(const std::string& repository);
void freeSpaceReserve(const std::string& repository);

}  // namespace trainfs::tfs
