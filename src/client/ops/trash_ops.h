// Steps through the trash. The rules for all operations are in call_context.h.
#pragma once

#include <string>

#include "client/ops/call_context.h"
#include "trainfs/protocol/trash.h"

namespace trainfs::client::ops {

struct TrashStep {
  TrashVerb verb = TrashVerb::kList;
  InodeId anchor;
  TrashRequest request;
  Identity caller;  // with its groups
};

// Answers with the encoded TrashPage. The MDS checks the caller's permissions, and recalls what the
// step changes from this client too. EOPNOTSUPP: the feature level is too low.
void stepThroughTrash(Client& client, const TrashStep& step, Answer<std::string> answer);

}  // namespace trainfs::client::ops
