// How an open file is handed to the kernel.
#pragma once

#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/kernel_handle.h"

namespace trainfs::client {

inline KernelHandle& handleOf(fuse_file_info* file) {
  return *reinterpret_cast<KernelHandle*>(file->fh);
}

// Replies with an open file, or closes it if the caller is gone. `created`: its directory entry, in
// a reply to a create. `object`: see Passthrough::borrow.
void giveHandle(const RequestPtr& request, ops::FileHandle opened, fuse_file_info file,
                const ops::Entry* created = nullptr, const ObjectFile& object = {});
void closeHandle(FuseMount& mount, const KernelHandle& handle);

}  // namespace trainfs::client
