// The table of FUSE handlers. Each decodes a request, hands it on and returns; nothing here waits
// for a server.
#pragma once

#define FUSE_USE_VERSION 318
#include <fuse_lowlevel.h>

#include <span>

#include "protocol/shared_buffers.h"

namespace trainfs::client {

fuse_lowlevel_ops fuseOps(bool ofSnapshot);

// The parts of the table, one per file.
void addLookupOps(fuse_lowlevel_ops& ops);
void addMetaOps(fuse_lowlevel_ops& ops);  // names and attributes
void addXattrOps(fuse_lowlevel_ops& ops);
void addDirOps(fuse_lowlevel_ops& ops);
void addFileOps(fuse_lowlevel_ops& ops);
void addDataOps(fuse_lowlevel_ops& ops);
void addCreateOps(fuse_lowlevel_ops& ops);
void addSpaceOps(fuse_lowlevel_ops& ops);  // holes
void addLockOps(fuse_lowlevel_ops& ops);
void addIoctlOps(fuse_lowlevel_ops& ops);

// An ioctl(2) that may be for the mount itself; answers it, ENOTTY for others.
void controlMount(fuse_req_t req, fuse_ino_t node, unsigned command, const void* in, size_t inBytes,
                  size_t outBytes);
// Answers an ioctl(2) of protocol/move_control.h. `file` is null for a directory.
void controlMoveJob(fuse_req_t req, unsigned command, fuse_file_info* file, const void* in);
// The same for kOfferClone and kCloneFile.
void controlClone(fuse_req_t req, unsigned command, fuse_file_info* file, const void* in);
// kOfferDirectory and kTreeStep.
void offerDirectory(fuse_req_t req, fuse_ino_t node);
void stepThroughTree(fuse_req_t req, const void* in);
// kTrashStep.
void stepThroughTrash(fuse_req_t req, fuse_ino_t node, const void* in);
// kGetTotals and kIsCountedHere.
void getDirectoryTotals(fuse_req_t req, fuse_ino_t node, const void* in);
void checkCountedHere(fuse_req_t req, fuse_ino_t node, const void* in);
// Those of protocol/shared_buffers.h. `file` is null for a directory.
void registerBuffer(fuse_req_t req, const void* in);
void offerReads(fuse_req_t req, const fuse_file_info* file);
void transferBatch(fuse_req_t req, SharedTransfer transfer, const fuse_file_info* file,
                   std::span<const std::byte> argument);
// kRevokeWriteGrants.
void revokeWriteGrants(fuse_req_t req, const void* in);
// For kAllowChangesXattr. Returns an errno, or 0.
class Request;
int allowTreeChanges(Request& request, InodeId directory, std::string_view value);
// The same for kAllowTrashChangesXattr.
int allowTrashChanges(Request& request, InodeId directory, std::string_view value);
// The caller sees the file system only through read-only mounts, as a container may. The kernel
// does not check that for an ioctl, and does not say which mount one came through.
bool hasOnlyReadOnlyMounts(Request& request);

}  // namespace trainfs::client
