// How an open file is handed to the kernel.
#pragma once

#include <fcntl.h>

#include <optional>

#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

inline bool isWriting(int openFlags) {
  return (openFlags & O_ACCMODE) != O_RDONLY;
}

// What the answer to a create says beyond that to an open.
struct Created {
  Inodes::Taken taken;
  ToldName name;
};

inline OpenHandle& handleOf(fuse_file_info* file) {
  return *reinterpret_cast<OpenHandle*>(file->fh);
}

// Answers with a handle of the inode, which FileIo::open or addHandle has opened; closes it if the
// caller is gone. `object`: see Passthrough::borrow.
void giveHandle(const RequestPtr& request, const InodePtr& inode, fuse_file_info file, bool writing,
                const std::optional<Created>& created = {}, const ObjectFile& object = {});

}  // namespace trainfs::client
