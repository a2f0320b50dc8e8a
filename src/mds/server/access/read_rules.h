// The rules for the requests of a restricted key that take no slot. They run inside
// Inquiry::decide(). Owned by the MDS event loop.
#pragma once

#include <cstdint>
#include <string_view>

#include "mds/server/access/inquiry.h"
#include "trainfs/protocol/file_lock.h"

namespace trainfs::mds {

Verdict checkReachable(Inquiry& inquiry, InodeId inode);
// `wanted` are grant bits, of which one must be allowed.
Verdict checkData(Inquiry& inquiry, InodeId inode, uint8_t wanted);
// Sets `access` to the grant bits that the open descriptor keeps.
Verdict checkOpen(Inquiry& inquiry, InodeId inode, bool writing, uint8_t& access);
Verdict checkGetxattr(Inquiry& inquiry, InodeId inode, std::string_view name);
Verdict checkLock(Inquiry& inquiry, const FileLock& lock);
Verdict checkMove(Inquiry& inquiry, InodeId inode, uint64_t token);
// `creator` is the claimed identity, or null if the hold reserves no inode numbers.
Verdict checkHold(Inquiry& inquiry, InodeId directory, const Identity* creator);

}  // namespace trainfs::mds
