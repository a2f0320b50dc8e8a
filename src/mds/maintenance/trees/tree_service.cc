#include "mds/maintenance/trees/tree_service.h"

#include <kj/debug.h>

#include <utility>

#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/coordination/leases/reserved_quota.h"
#include "mds/readers/readers.h"
#include "mds/replica/net/session_access.h"
#include "mds/replica/net/wire.h"
#include "mds/state/namespace/names.h"

namespace trainfs::mds {
namespace {

// Further steps get OVERLOADED, and their clients retry.
constexpr size_t kTreeStepsMax = 256;
// Other mutations wait behind these.
constexpr size_t kTreeStepsInLogMax = 4;
constexpr kj::Duration kTreeTurnDelay = 2 * kj::MILLISECONDS;
// How often a step is planned again after a command that other mutations have overtaken.
constexpr int kTreeAttemptsMax = 16;
// Keeps a command far below kCommandBytesMax.
constexpr size_t kTreeHoldersMax = 65'536;

Outdated outdatedByActions(const View& view, const std::vector<TreeAction>& actions) {
  Outdated outdated;
  std::set<InodeId> directories, inodes;
  const auto noteInode = [&](InodeId inode, bool goes) {
    if (inode != kNoInode && !isProvisional(inode) && inodes.insert(inode).second)
      outdated.inodes.push_back({inode, directoriesOf(view, inode), true, goes});
  };
  for (const auto& action : actions) {
    noteInode(action.inode, action.kind == TreeAction::kRemove);
    if (action.directory == kNoInode) {
      // The kernel learns of the new owner of a top directory only from a lookup.
      if (action.kind == TreeAction::kTakeAttributes)
        for (const InodeId parent : directoriesOf(view, action.inode))
          outdated.names.push_back({parent, {}, parent == action.inode});
    } else if (!isProvisional(action.directory) && directories.insert(action.directory).second) {
      outdated.names.push_back({action.directory, {}, true});
      noteInode(action.directory, false);
    }
  }
  return outdated;
}

TreeStep decodeTreeStep(rpc::Session::TreeStepParams::Reader in) {
  return {.work = static_cast<TreeWork>(in.getWork()),
          .options = in.getOptions(),
          .source = {in.getSource()},
          .target = {in.getTarget()},
          .links = {in.getLinks()},
          .passedOver = {in.getPassedOver()},
          .mtime = {in.getMtime().getSeconds(), in.getMtime().getNanoseconds()},
          .cursor = std::string(text(in.getCursor()))};
}

void encodeTreePage(const TreePage& page, rpc::Session::TreeStepResults::Builder out) {
  out.setCursor(bytes(page.cursor));
  out.setSkipped(bytes(page.skipped));
  out.setEntries(page.totals.entries);
  out.setFiles(page.totals.files);
  out.setBytes(page.totals.bytes);
  out.setChanges(page.totals.changes);
  out.setDigest(page.totals.digest);
  out.setReleased(page.released);
  auto unsynced = out.initUnsynced(page.unsynced.size());
  for (size_t i = 0; i < page.unsynced.size(); ++i) unsynced.set(i, bytes(page.unsynced[i]));
}

}  // namespace

TreeService::TreeService(const PolicyParts& parts, Log& log, NamesInFlight& names,
                         PromisedInodes& promised, TrashPolicy& trash,
                         std::function<void()> pathsChanged)
    : parts_(parts),
      log_(log),
      names_(names),
      promised_(promised),
      trash_(trash),
      pathsChanged_(std::move(pathsChanged)) {}

kj::Promise<void> TreeService::serve(std::shared_ptr<Session> session, Call call) {
  if (steps_ >= kTreeStepsMax)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "too many steps through trees are pending"));
  ++steps_;
  KJ_DEFER(--steps_);
  TreeUser user{.identity = decode(call.getParams().getIdentity()),
                .isRestricted = session->access != nullptr,
                .removal = call.getParams().getIdentity().getRemoval()};
  if (session->access) session->access->mapIdentity(user.identity);
  const auto& key = session->actor.key;
  user.mayCreateDevices = user.isRoot() && !(key && key->hasPermissionsChecked());
  const auto page = co_await run(session->id, decodeTreeStep(call.getParams()), std::move(user));
  call.getResults().setError(page.errnoOrZero());
  if (page) encodeTreePage(*page, call.getResults());
}

kj::Promise<Result<TreePage>> TreeService::run(SessionId session, TreeStep step, TreeUser user) {
  if (featureLevels(*parts_.store.snapshot()).level < kLevelOwnedSnapshots)
    co_return Errno(EOPNOTSUPP);
  if (auto wait = trash_.prepare(step.target)) co_await *std::move(wait);
  const IsBusy isBusy = [this](InodeId inode) {
    return promised_.has(inode) || parts_.leases.holds().isHeld(inode);
  };
  // The caller's own client cannot know what a step changes, so it is recalled like the others.
  LeaseService::Claim claim(parts_.leases, kMdsItself);
  for (int attempts = 0; attempts < kTreeAttemptsMax;) {
    co_await awaitTurn();
    const auto makePlan = [&](const View& view) { return planTreeStep(view, step, user, isBusy); };
    auto inMemory = parts_.readers.readInMemory(makePlan);
    if (!inMemory) {
      co_await parts_.readers.load([step, user](const View& view) {
        (void)planTreeStep(view, step, user, [](InodeId /*inode*/) { return false; });
      });
    }
    auto plan = inMemory ? *std::move(inMemory) : makePlan(*parts_.store.snapshot());
    if (!plan) co_return plan.error();
    const InodeId nearQuota = holdNearQuota(*parts_.store.snapshot(), parts_.leases.holds(),
                                            user.identity, plan->actions);
    if (nearQuota != kNoInode) plan->busy.insert(nearQuota);
    if (!plan->busy.empty()) {
      claim.covers({});
      co_await awaitQuiet(std::move(plan->busy));
    } else if (plan->actions.empty()) {
      co_return std::move(plan->page);
    } else if (!claim.covers(outdatedByActions(*parts_.store.snapshot(), plan->actions))) {
      co_await parts_.leases.recall(claim);
    } else {
      const int error = co_await commit(session, std::move(plan->actions), user);
      if (error == 0) co_return std::move(plan->page);
      if (error != kTreeHasChanged) co_return Errno(error);
      ++attempts;
    }
  }
  co_return Errno(EAGAIN);
}

// The timer advances only when the loop polls its sockets, so other requests run between two plans.
kj::Promise<void> TreeService::awaitTurn() {
  while (parts_.choices.clock().awaitsVote()) co_await parts_.choices.clock().changed();
  while (stepsInLog_ >= kTreeStepsInLogMax || lastPlanned_ == parts_.timer.now())
    co_await parts_.timer.afterDelay(kTreeTurnDelay);
  lastPlanned_ = parts_.timer.now();
}

kj::Promise<void> TreeService::awaitQuiet(std::set<InodeId> busy) {
  auto& holds = parts_.leases.holds();
  for (const InodeId inode : busy) holds.recall(inode);
  for (const InodeId inode : busy) {
    if (holds.isHeld(inode)) co_await holds.returned(inode);
    while (promised_.has(inode)) co_await promised_.changed();
  }
}

kj::Promise<int> TreeService::commit(SessionId session, std::vector<TreeAction> actions,
                                     const TreeUser& user) {
  auto doomed = names_.hold();
  std::vector<InodeId> removed;
  size_t count = 0;
  for (size_t holders = 0; count < actions.size() && holders < kTreeHoldersMax; ++count) {
    auto& action = actions[count];
    if (action.kind != TreeAction::kRemove) continue;
    doomed.doom(action.inode);
    removed.push_back(action.inode);
    for (const SessionId holder : parts_.sessions.holders(action.inode))
      action.holders.push_back(holder);
    holders += action.holders.size();
  }
  const bool isPartial = count < actions.size();
  actions.resize(count);
  // An earlier release would take away what the holders are about to get.
  parts_.commands.runWhatWaits();
  numberNewInodes(actions, [this] { return parts_.choices.newInode(); });
  Command command{.session = session,
                  .identity = user.identity,
                  .now = parts_.choices.now(),
                  .op = TreeOp{std::move(actions), user.isRestricted}};
  command.trashing = trash_.decide(command.op, session, user.removal);
  ++stepsInLog_;
  KJ_DEFER(--stepsInLog_);
  const auto outcome = co_await log_.append(std::move(command));
  pathsChanged_();
  const auto view = parts_.store.snapshot();
  for (const InodeId inode : removed)
    if (!view->get(inodeKey(inode))) parts_.leases.table().forgetDirectory(inode);
  if (!removed.empty()) parts_.reaper.kick();
  co_return outcome.error == 0 && isPartial ? kTreeHasChanged : outcome.error;
}

}  // namespace trainfs::mds
