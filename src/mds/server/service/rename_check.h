// Keeps a rename from publishing a file or tree that lacks changes of another client.
// docs/design/async-dirops.md, "Renames by other clients".
#pragma once

#include <kj/async.h>

#include <optional>

#include "mds/server/service/operations.h"

namespace trainfs::mds {

// Set if the request renames something that needs a check. It resolves with 0, EIO or kPlanAnew.
// The request's entries must not change meanwhile, and the arguments must outlive the promise.
std::optional<kj::Promise<int>> checkRenamedTrees(const Operations::Parts& parts, Session& session,
                                                  const ChangeRequest& request);

}  // namespace trainfs::mds
