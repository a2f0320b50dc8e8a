// Runs the steps through trees: plans one, recalls what it changes from all clients, and logs it.
// See Session.treeStep in mds.capnp. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <functional>

#include "mds.capnp.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/multi_mdt/promised_inodes.h"
#include "mds/coordination/sessions/names_in_flight.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/maintenance/policy/trash_policy.h"
#include "mds/maintenance/trees/tree_plan.h"
#include "mds/replica/log/log.h"

namespace trainfs::mds {

class TreeService {
 public:
  // `pathsChanged` runs after a step that may have removed a directory or changed its permissions.
  TreeService(const PolicyParts& parts, Log& log, NamesInFlight& names, PromisedInodes& promised,
              TrashPolicy& trash, std::function<void()> pathsChanged);

  using Call = capnp::CallContext<rpc::Session::TreeStepParams, rpc::Session::TreeStepResults>;
  kj::Promise<void> serve(std::shared_ptr<Session> session, Call call);

 private:
  kj::Promise<Result<TreePage>> run(SessionId session, TreeStep step, TreeUser user);
  kj::Promise<void> awaitTurn();
  kj::Promise<void> awaitQuiet(std::set<InodeId> busy);
  // Resolves to an errno, or 0.
  kj::Promise<int> commit(SessionId session, std::vector<TreeAction> actions, const TreeUser& user);

  PolicyParts parts_;
  Log& log_;
  NamesInFlight& names_;
  PromisedInodes& promised_;
  TrashPolicy& trash_;
  const std::function<void()> pathsChanged_;
  size_t steps_ = 0, stepsInLog_ = 0;
  kj::TimePoint lastPlanned_ = kj::origin<kj::TimePoint>();
};

}  // namespace trainfs::mds
