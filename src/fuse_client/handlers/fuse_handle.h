// How an open file is handed to the kernel.
#pragma once

#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/kernel_handle.h"

namespace trainfs::client {

// True: the request is an open on a snapshot mount, and its reply has made the kernel send no more.
bool declinesOpens(Request& request);
// The kernel has opened the file or directory without a request.
bool isImplicit(Request& request, const fuse_file_info& file);

// Null: the handle is unknown, and the request has been refused.
KernelHandle* handleOf(Request& request, const fuse_file_info* file);
// For a read or write, in its handler. Null: there is none, and the caller replies ENOBUFS.
Places::Place takeTransferSlot(Request& request);
// What identifies the handle to FileLocks, also in a later process.
inline const void* lockHandleOf(uint64_t number) {
  return reinterpret_cast<const void*>(number);
}

// Replies with an open file, or closes it if the caller is gone. `created`: its directory entry, in
// a reply to a create.
void giveHandle(const RequestPtr& request, ops::FileHandle opened, fuse_file_info file,
                const ops::Entry* created = nullptr);
void closeHandle(FuseMount& mount, uint64_t number);

// Records the present grants, and with `marks` also which errors each handle has reported.
void updateHandleRecords(FuseMount& mount, bool marks);

// The low bits of Attributes::settings, which every truncation raises.
uint32_t settingsOf(Inode& inode);

}  // namespace trainfs::client
