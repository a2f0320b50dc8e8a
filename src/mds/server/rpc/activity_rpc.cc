#include "mds/server/rpc/activity_rpc.h"

#include <algorithm>

#include "activity/wire.h"
#include "mds/server/activity/activity_state.h"
#include "mds/server/service/core.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr size_t kPathsPerViewMax = 256;

uint64_t activityUptimeMs(const Leadership& leader, const ActivityState& state) {
  return (leader.timer.now() - state.start) / kj::MILLISECONDS;
}

kj::Promise<void> fillPaths(Core& core, InodeId root, activity::View& view) {
  std::vector<activity::FileUse*> files;
  for (auto& file : view.files) files.push_back(&file);
  for (auto& job : view.jobs)
    for (auto& file : job.files) files.push_back(&file);
  std::ranges::sort(files, std::greater{}, &activity::FileUse::microseconds);
  if (files.size() > kPathsPerViewMax) files.resize(kPathsPerViewMax);
  for (auto* file : files) {
    if (file->inode.birthMdt() != core.leader.mdtIndex) continue;
    const auto page = co_await core.operations.names(file->inode, root, {});
    if (page && !page->names.empty()) file->path = page->names.front().path;
  }
}

void takeLossReport(Leadership& leader, ActivityState& state, const Session& session,
                    activity::Loss loss) {
  const uint64_t count = loss.count;
  loss.client = session.clientName;
  loss.timeSeconds = leader.options.wallClock().seconds - loss.ageSeconds;
  if (state.losses.add(std::move(loss), session.keyId, activityUptimeMs(leader, state)))
    spdlog::warn("{} reports {} lost changes; its log has the paths", session.clientName, count);
}

// The newest directories come first, because they are usually the deepest.
kj::Promise<void> fillAbandonedPaths(Core& core, std::vector<AbandonedHolds::EndedSession> sessions,
                                     activity::View& view) {
  for (size_t i = 0; i < sessions.size(); ++i) {
    auto each = sessions[i].directories.rbegin();
    const size_t count = std::min(sessions[i].directories.size(), activity::kLossExamplesMax);
    for (size_t asked = 0; asked < count; ++asked, ++each) {
      const auto page = co_await core.operations.names(*each, kRootInode, {});
      if (page && !page->names.empty())
        view.abandoned[i].examples.push_back(page->names.front().path);
    }
  }
}

kj::Promise<void> fillLosses(Core& core, bool withPaths, activity::View& view) {
  constexpr size_t kAbandonedPerViewMax = 32;
  constexpr kj::Duration kPathsTimeout = 1 * kj::SECONDS;  // They can need an MDT that is down.
  view.losses = core.activity->losses.list(view.uptimeMilliseconds);
  auto sessions = core.clients.leases.holds().abandoned().latest(kAbandonedPerViewMax);
  for (const auto& session : sessions)
    view.abandoned.push_back({.count = session.directories.size(),
                              .client = session.clientName,
                              .timeSeconds = static_cast<uint64_t>(session.wallTime.seconds)});
  if (!withPaths) {
    for (auto& loss : view.losses) loss.examples.clear();
    return kj::READY_NOW;
  }
  return core.leader.timer
      .timeoutAfter(kPathsTimeout, fillAbandonedPaths(core, std::move(sessions), view))
      .catch_([](const kj::Exception& exception) {
        spdlog::debug("cannot find the paths of abandoned holds: {}", words(exception));
      });
}

}  // namespace

void takeActivityReport(Leadership& leader, ActivityState& state, const OstTable& osts,
                        const Session& session, capnp::AnyPointer::Reader report,
                        capnp::AnyPointer::Builder reply) {
  auto taken = activity::decodeReport(report);
  std::erase_if(taken.osts, [&](const auto& ost) { return osts.find(ost.index) == nullptr; });
  // The key of one user acts as that user, whoever runs the process.
  if (const auto& key = session.actor.key; key && key->user)
    for (auto& job : taken.jobs) job.key.uid = key->user->uid;
  const uint64_t nowMs = activityUptimeMs(leader, state);
  if (taken.loss.count != 0)
    takeLossReport(leader, state, session, taken.loss);
  else
    state.table.add({session.id.value, session.keyId, session.clientName, session.node}, taken,
                    nowMs);

  const auto& config = osts.config();
  if (std::exchange(state.rulesVersion, config.version) != config.version)
    state.shares.setRules(activity::limitRules(config));
  activity::Reply answer{state.table.intervalMs(), millisecondsOf(leader.options.wallClock())};
  const uint64_t lifetimeMs = uint64_t{answer.intervalMilliseconds} * 5 / 2;
  for (const auto& demand : taken.demands)
    answer.shares.push_back(state.shares.share(session.id.value, demand, nowMs, lifetimeMs));
  activity::encode(answer, reply);
}

kj::Promise<void> answerActivityQuery(
    std::shared_ptr<Core> core, Peer peer,
    capnp::CallContext<rpc::Mds::ActivityParams, rpc::Mds::ActivityResults> context) {
  const bool isAdmin = peer.is(auth::Role::kAdmin);
  if (!isAdmin && (!peer.key || !peer.is(auth::Role::kClient)))
    co_return context.getResults().setError(EPERM);
  auto query = activity::decodeQuery(context.getParams().getQuery());
  const bool wantsLosses = (query.parts & activity::Query::kLosses) != 0;
  if (core->leader.mdtIndex != 0 && !wantsLosses) co_return context.getResults().setError(EINVAL);
  if (peer.key && peer.key->user) query.uid.reset();  // all jobs of that key are this user's
  const auto keyId = isAdmin ? std::nullopt : std::optional(peer.key->id);
  auto view =
      core->activity->table.view(query, keyId, activityUptimeMs(core->leader, *core->activity));
  // A mount can report any inode, so a path would lead past the permissions of directories.
  if (!peer.key || !peer.key->hasPermissionsChecked())
    co_await fillPaths(*core, peer.key ? peer.key->root : kRootInode, view);
  if (wantsLosses && view.complete)
    co_await fillLosses(*core, (query.parts & activity::Query::kLossPaths) != 0, view);
  activity::encode(view, context.getResults().getActivity());
}

}  // namespace trainfs::mds
