// What a mount tells of itself: extended attributes of whatever is on it that begin with
// "system.trainfs.". In that name space Linux asks neither for permissions nor for fresh attributes
// first, so they are answered even while no server is. Forms: docs/formats/mount.md.
#pragma once

#include <string_view>

#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

inline constexpr std::string_view kMountAttributes = "system.trainfs.";

// Answers the request. `name` begins with kMountAttributes.
//   features          what of the kernel and of libraries is in use
//   stats             Statistics::text
//   servers           of MDT0, as the client knows them now: HOST:PORT, with commas between
//   layout            what the file system's root has as trainfs.layout; empty: nothing
//   names.INODE[.PARENT.PLACE]    a page of the inode's names below the mount's root (hexadecimal;
//                                 the cursor as the page before gave it); the superuser's alone
void mountAttribute(const RequestPtr& request, std::string_view name, size_t size);

// Empty unless the MDS refuses the mount's key, so that calls fail with EACCES. Does not block.
std::string whyRefused(Client& client);

}  // namespace trainfs::client
