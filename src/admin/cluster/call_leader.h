// Sends an administrator's request to the leader of an MDT, and waits for an election if one is
// running. Blocks, and runs its own event loop on the calling thread.
#pragma once

#include <functional>
#include <string>

#include "admin/cluster/failure.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"

namespace trainfs::tfs {

struct CallOptions {
  Retry retry = Retry::kDuringElection;
  // The message, with EOPNOTSUPP, if the leader does not implement the request.
  const char* tooOld = nullptr;
  std::chrono::seconds timeout = kPatience;
};

// Returns or throws the outcome as a Failure. A kj::Exception means that this server has not
// replied; see Retry for when the call then runs again.
using LeaderCall = std::function<Failure(MdsConnection&)>;
Failure callLeader(const Mount& mdt, const LeaderCall& call, const CallOptions& options = {});

// Returns the reply to a request that opens a service. Throws Failure if the MDS refuses it;
// `action` completes "only root may".
template <typename Request>
auto openService(MdsConnection& connection, Request request, const std::string& action) {
  auto opened = connection.call(request);
  if (opened.getError() != 0)
    throw Failure(opened.getError(), onlyAdminMay(connection.mount(), action));
  return opened;
}

// For a reply with the fields `error` and `message`.
template <typename Reply>
Failure errorOfReply(const Reply& reply) {
  return {reply.getError(), reply.getMessage().cStr()};
}

}  // namespace trainfs::tfs
