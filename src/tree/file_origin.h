// What the engines have to know about a file that came from a bucket (docs/design/buckets.md).
// Nothing here downloads data.
#pragma once

#include <cstdint>
#include <string>

#include "backup_formats/manifest.h"
#include "trainfs/result.h"

namespace trainfs::tfs {

struct FileOrigin {
  backup::StoredOrigin object;
  uint64_t sizeBytes = 0;  // of the object
  bool isReleased = false;
  bool isClean = false;  // the object has the file's data

  bool provesSameData(const FileOrigin& other) const;
};

// `file` is a regular file that is open for reading. One without an origin is not clean, and
// neither is any file on a mount or cluster that is too old for buckets.
Result<FileOrigin> askOrigin(int file);

bool isReleasedLayout(const std::string& layoutText);

}  // namespace trainfs::tfs
