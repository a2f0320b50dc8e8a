// Which object grants a restricted session gets (docs/design/security.md). These are rules for
// Inquiry::decide(). Owned by the MDS event loop.
#pragma once

#include <cstdint>

#include "auth/grants.h"
#include "mds/server/access/inquiry.h"

namespace trainfs::mds {

// `fileAccess` is what Inquiry::grantable() gives for the inode in the objects' IDs. `grant` is 0
// if the session gets none, or needs none besides its file grant.
Verdict grantObjects(Inquiry& inquiry, const auth::ObjectAccess& wanted, uint8_t fileAccess,
                     auth::Grant& grant);

}  // namespace trainfs::mds
