#include "mds/maintenance/trash/trash_service.h"

#include <dirent.h>
#include <kj/debug.h>

#include <set>
#include <utility>

#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/coordination/leases/outdated.h"
#include "mds/coordination/leases/reserved_quota.h"
#include "mds/coordination/sizes/fragment_stats.h"
#include "mds/maintenance/trash/trash_walk.h"
#include "mds/maintenance/trees/tree_plan.h"
#include "mds/readers/readers.h"
#include "mds/replica/net/session_access.h"
#include "mds/replica/net/wire.h"
#include "mds/state/namespace/names.h"
#include "protocol/permissions.h"
#include "striping/directory_stripes.h"

namespace trainfs::mds {
namespace {

// Further steps get OVERLOADED, and their clients retry.
constexpr size_t kTrashStepsMax = 64;
// A step ends after this time, so that its caller can show progress.
constexpr kj::Duration kTrashStepTime = 500 * kj::MILLISECONDS;
constexpr kj::Duration kTrashTurnDelay = 1 * kj::MILLISECONDS;
// How often a round is planned again after other mutations have overtaken it.
constexpr int kTrashAttemptsMax = 64;
constexpr kj::Duration kTrashRetryDelay = 2 * kj::MILLISECONDS;  // times the number of attempts
// The round has waited for a recall, and has to be planned again.
constexpr Errno kRoundHasWaited(EINPROGRESS);

Outdated outdatedByTrash(const View& view, const std::vector<TrashAction>& actions) {
  Outdated outdated;
  std::set<InodeId> inodes;
  const auto noteInode = [&](InodeId inode, bool data) {
    if (!isProvisional(inode) && inodes.insert(inode).second)
      outdated.inodes.push_back({inode, directoriesOf(view, inode), data});
  };
  for (const auto& action : actions) {
    if (action.kind == TrashAction::kSetMtime) noteInode(action.inode, false);
    if (!action.restores()) continue;
    if (!isProvisional(action.directory)) outdated.names.push_back({action.directory, action.name});
    noteInode(action.directory, false);
    if (action.kind != TrashAction::kRestore) continue;
    if (const auto file = findInode(view, action.source); file && file->attributes.links != 0)
      noteInode(action.source, false);
  }
  return outdated;
}

// Each MDT of a striped directory gets an empty copy of it.
JointPlan planJointRevival(const JointRestore& joint, const RevivalPart& revival, Time now) {
  const auto record = revivedRecord(joint.source.record, revival, now);
  JointPlan plan{.inode = revival.inode};
  plan.parts[joint.place.mdt].entries.push_back(entryPart(joint.place, joint.action.name, &record));
  plan.of(revival.inode).revivals.push_back(revival);
  for (const uint16_t mdt : striping::mdtsOf(record.stripes, revival.inode)) {
    if (mdt == revival.inode.birthMdt()) continue;
    plan.parts[mdt].stripes = {
        {.directory = {revival.inode, encodeInode(record), joint.source.acls},
         .after = record.stripes,
         .mtime = record.attributes.mtime,
         .ctime = record.attributes.ctime}};
  }
  return plan;
}

void addTrashPage(TrashPage& sum, const TrashRequest& request, TrashPage more) {
  sum.visited += more.visited;
  sum.done += more.done;
  for (auto& line : more.lines) addTrashLine(sum, request, std::move(line));
  for (auto& notice : more.notices) sum.notices.push_back(std::move(notice));
}

// A name that leads to a directory is needed again in each round that resumes below it.
void dropOldFacts(TrashSurroundings& surroundings) {
  surroundings.kept.clear();
  std::erase_if(surroundings.places,
                [](const auto& each) { return !each.second || !each.second->name.entry; });
}

}  // namespace

TrashService::TrashService(const PolicyParts& parts, const Parts& more, TrashPeers trashPeers)
    : parts_(parts), more_(more), trashPeers_(std::move(trashPeers)) {}

// ---- a client's step ----

kj::Promise<void> TrashService::serve(std::shared_ptr<Session> session, Call call) {
  if (steps_ >= kTrashStepsMax)
    kj::throwFatalException(
        KJ_EXCEPTION(OVERLOADED, "too many steps through the trash are pending"));
  ++steps_;
  KJ_DEFER(--steps_);
  const auto params = call.getParams();
  auto request = decodeTrashRequest(text(params.getRequest()));
  if (!request || params.getVerb() > static_cast<uint8_t>(TrashVerb::kEmpty))
    co_return call.getResults().setError(EINVAL);
  TrashWalkPart part{.verb = static_cast<TrashVerb>(params.getVerb()),
                     .request = *std::move(request),
                     .identity = decode(params.getIdentity()),
                     .keyId = session->keyId,
                     .isRestricted = session->access != nullptr,
                     .frame = {.directory = {params.getAnchor()}}};
  if (session->access) session->access->mapIdentity(part.identity);
  const auto& key = session->actor.key;
  part.mayCreateDevices = part.identity.uid == 0 && !(key && key->hasPermissionsChecked());
  const auto page = co_await step(std::move(part));
  call.getResults().setError(page.errnoOrZero());
  if (page) call.getResults().setPage(bytes(encodeTrashPage(*page)));
}

kj::Promise<Result<TrashPage>> TrashService::step(TrashWalkPart part) {
  if (featureLevels(*parts_.store.snapshot()).level < kLevelTrash) co_return Errno(EOPNOTSUPP);
  const InodeId anchor = part.frame.directory;
  if (!parts_.mdts.isHere(anchor)) co_return Errno(ESTALE);
  if (auto found = loadLinkedDirectory(*parts_.store.snapshot(), anchor); !found)
    co_return found.error();
  if (part.verb != TrashVerb::kRestore) part.request.to.clear();
  if (part.request.to.empty()) {
    part.frame.target = anchor;
  } else {
    const auto destination = co_await findDestination(part);
    if (!destination) co_return destination.error();
    part.destination = *destination;
  }
  auto result = co_await runWalk(std::move(part), true);
  if (!result) co_return result.error();
  co_return std::move(result->page);
}

kj::Promise<Result<InodeId>> TrashService::findDestination(const TrashWalkPart& part) {
  const TrashUser user(part);
  auto names = namesInTrashPath(part.request.to);
  names.pop_back();
  InodeId directory = part.frame.directory;
  for (const auto& name : names) {
    const auto place = co_await fetchPlace(PlaceId(directory, name));
    if (!place) co_return place.error();
    if (!user.may(place->name.directory.attributes, place->acl, kMayExecute))
      co_return Errno(EACCES);
    const auto& entry = place->name.entry;
    if (!entry) co_return Errno(ENOENT);
    if (entry->type != DT_DIR) co_return Errno(ENOTDIR);
    directory = entry->inode;
  }
  co_return directory;
}

// ---- rounds ----

kj::Promise<Result<TrashWalkResult>> TrashService::runWalk(TrashWalkPart part, bool isForClient) {
  // The caller's own client cannot know what a step changes, so it is recalled like the others.
  LeaseService::Claim claim(parts_.leases, kMdsItself);
  Walk walk{std::move(part), claim, isForClient};
  walk.surroundings.isBusy = [this](InodeId inode) {
    return more_.promised.has(inode) || parts_.leases.holds().isHeld(inode);
  };
  walk.surroundings.isLost = [this](ChainId chain) { return isDataLost(parts_.osts, chain); };
  // What earlier rounds have purged cannot be reported again. The next step meets the failure.
  try {
    const Status done = co_await runRounds(walk);
    if (!done && !walk.mayEndEarly()) co_return done.error();
  } catch (const kj::Exception&) {
    if (!walk.mayEndEarly()) throw;
  }
  TrashWalkResult result{std::move(walk.surroundings.page), walk.needsTarget};
  result.page.cursor = std::move(walk.part.request.cursor);
  co_return std::move(result);
}

kj::Promise<Status> TrashService::runRounds(Walk& walk) {
  const auto deadline = parts_.timer.now() + kTrashStepTime;
  for (int attempts = 0;;) {
    const Status round = co_await runRound(walk);
    const int error = round.errnoOrZero();
    if (error == kTreeHasChanged || error == kPlanAnew) {
      if (++attempts == kTrashAttemptsMax) co_return Errno(EAGAIN);
      walk.claim.covers({});
      walk.surroundings.places.clear();
      walk.surroundings.kept.clear();
      co_await parts_.timer.afterDelay(attempts * kTrashRetryDelay);
    } else if (!round && round.error() != kRoundHasWaited) {
      co_return round.error();
    } else if (walk.isOver || (parts_.timer.now() >= deadline && walk.mayEndEarly())) {
      co_return Done{};
    }
  }
}

// The timer advances only when the loop polls its sockets, so other requests run between two plans.
kj::Promise<void> TrashService::awaitTurn() {
  while (parts_.choices.clock().awaitsVote()) co_await parts_.choices.clock().changed();
  while (lastPlanned_ == parts_.timer.now()) co_await parts_.timer.afterDelay(kTrashTurnDelay);
  lastPlanned_ = parts_.timer.now();
}

kj::Promise<Status> TrashService::runRound(Walk& walk) {
  co_await awaitTurn();
  const auto makePlan = [&](const View& view) {
    return planTrashRound(view, walk.part, walk.surroundings);
  };
  auto inMemory = parts_.readers.readInMemory(makePlan);
  if (!inMemory) {
    const TrashSurroundings facts{walk.surroundings.places, walk.surroundings.kept};
    co_await parts_.readers.load(
        [part = walk.part, facts](const View& view) { (void)planTrashRound(view, part, facts); });
  }
  auto plan = inMemory ? *std::move(inMemory) : makePlan(*parts_.store.snapshot());
  if (!plan) co_return plan.error();
  if (!plan->actions.empty() || plan->joint) {
    const Status done = co_await commit(walk, *plan);
    if (!done) co_return done;
    dropOldFacts(walk.surroundings);
  }
  walk.claim.covers({});
  auto& cursor = walk.part.request.cursor;
  if (plan->page.cursor != cursor) walk.hasSecretCursor = plan->hasSecretCursor;
  cursor = plan->page.cursor;
  walk.surroundings.page = std::move(plan->page);
  walk.needsTarget = plan->needsTarget;
  // If each MDT on the way added to the last one's page, the sum might not fit into a message.
  const size_t bytesMax = plan->handOver && !walk.isForClient ? 1 : kTrashReportBytes;
  walk.isOver =
      walk.needsTarget || cursor.empty() || reportBytesOf(walk.surroundings.page) >= bytesMax;
  if (walk.isOver) co_return Done{};
  co_return co_await fetchWanted(walk, *plan);
}

// The plan is from this turn of the event loop.
kj::Promise<Status> TrashService::commit(Walk& walk, TrashPlan& plan) {
  auto& holds = parts_.leases.holds();
  const InodeId nearQuota =
      holdNearQuota(*parts_.store.snapshot(), holds, walk.part.identity,
                    plan.joint ? std::vector{plan.joint->action} : plan.actions);
  if (nearQuota != kNoInode) {
    walk.claim.covers({});
    co_await holds.returned(nearQuota);
    co_return kRoundHasWaited;
  }
  const bool setsTime = plan.joint && plan.joint->action.kind == TrashAction::kSetMtime;
  if (!walk.claim.covers(outdatedByTrash(
          *parts_.store.snapshot(), setsTime ? std::vector{plan.joint->action} : plan.actions))) {
    co_await parts_.leases.recall(walk.claim);
    co_return kRoundHasWaited;
  }
  if (plan.joint) co_return co_await commitJointly(walk, *std::move(plan.joint));
  // The data goes before the name by which a repeated request would find it.
  for (auto& [mdt, purges] : plan.purgesElsewhere) {
    TrashOp op{std::move(purges)};
    const Status purged = co_await trashPeers_(mdt).purgeTrash(std::move(op));
    if (!purged) co_return purged;
  }
  numberNewInodes(plan.actions, [this] { return parts_.choices.newInode(); });
  Command command{.identity = walk.part.identity,
                  .now = parts_.choices.now(),
                  .op = TrashOp{std::move(plan.actions), walk.part.keyId}};
  const auto outcome = co_await more_.log.append(std::move(command));
  parts_.reaper.kick();
  more_.recovery.kick();
  // The next plan sees any other obstacle, and reports it for its entry.
  if (outcome.error == EXDEV || outcome.error == EPERM) co_return Errno(kTreeHasChanged);
  co_return outcome.error == 0 ? Status(Done{}) : Errno(outcome.error);
}

kj::Promise<Status> TrashService::commitJointly(Walk& walk, JointRestore joint) {
  const auto& action = joint.action;
  Coordinator::Request request{.command = {.identity = walk.part.identity}};
  if (action.kind == TrashAction::kSetMtime) {
    request.command.op = SetAttrOp{.inode = action.inode, .mask = kSetMtime, .mtime = action.mtime};
  } else if (action.kind == TrashAction::kRestore && joint.source.isLinked) {
    const LinkOp link{action.source, action.directory, action.name};
    auto plan = planLink(link, joint.place, {.record = joint.source.record});
    if (!plan) co_return plan.error();
    request.command.op = link;
    request.plan = *std::move(plan);
  } else {
    const InodeId inode = co_await parts_.participant.peers()(action.source.birthMdt()).newInode();
    const RevivalPart revival{.source = action.source,
                              .inode = inode,
                              .place = {action.directory, joint.place.place},
                              .project = action.project,
                              .restorer = {walk.part.identity.uid, walk.part.keyId}};
    request.command.op = CreateOp{.parent = action.directory,
                                  .name = action.name,
                                  .mode = joint.source.record.attributes.mode};
    request.plan = planJointRevival(joint, revival, parts_.choices.now());
  }
  if (action.kind == TrashAction::kRestore && request.plan)
    for (const uint16_t mdt :
         std::set{mdtIndex(*parts_.store.snapshot()), action.source.birthMdt()})
      request.plan->parts[mdt].restored.push_back(action.removed);
  request.command.now = parts_.choices.now();
  const auto outcome = co_await more_.coordinator.run(std::move(request));
  parts_.reaper.kick();
  more_.recovery.kick();
  co_return outcome.error == 0 ? Status(Done{}) : Errno(outcome.error);
}

kj::Promise<Status> TrashService::fetchWanted(Walk& walk, TrashPlan& plan) {
  if (plan.handOver) co_return co_await handOver(walk, *std::move(plan.handOver));
  if (plan.busy != kNoInode) co_await awaitQuiet(plan.busy);
  if (plan.wantedPlace) {
    auto place = co_await fetchPlace(*plan.wantedPlace);
    if (place.errnoOrZero() == EAGAIN) co_return place.error();
    walk.surroundings.places.insert_or_assign(*plan.wantedPlace, std::move(place));
  }
  if (plan.wantedKept) {
    auto facts = co_await trashPeers_(plan.wantedKept->first).seeKept(plan.wantedKept->second);
    walk.surroundings.kept.insert_or_assign(*plan.wantedKept, std::move(facts));
  }
  co_return Done{};
}

kj::Promise<Status> TrashService::handOver(Walk& walk, TrashHandOver out) {
  TrashWalkPart part = walk.part;
  part.frame = std::move(out.frame);
  part.request.cursor = std::move(out.below);
  auto result = co_await trashPeers_(out.mdt).walkTrash(std::move(part));
  if (!result) co_return result.error();
  const auto& cursor = result->page.cursor;
  walk.part.request.cursor = cursor.empty() ? out.after : out.above + cursor;
  walk.surroundings.makesTarget = result->needsTarget;
  dropOldFacts(walk.surroundings);
  addTrashPage(walk.surroundings.page, walk.part.request, std::move(result->page));
  walk.isOver = reportBytesOf(walk.surroundings.page) >= kTrashReportBytes;
  co_return Done{};
}

// EAGAIN: the directory stays busy.
kj::Promise<Result<SeenPlace>> TrashService::fetchPlace(PlaceId id) {
  const auto& peers = parts_.participant.peers();
  for (int attempts = 1; attempts <= kTrashAttemptsMax; ++attempts) {
    auto name = co_await findName(peers, id.first, id.second);
    if (name && (name->directory.attributes.acls & kHasAccessAcl) == 0)
      co_return SeenPlace{*std::move(name), {}};
    int error = name.errnoOrZero();
    if (name) {
      const auto directory = co_await peers(id.first.birthMdt()).seeInode(id.first);
      if (directory)
        co_return SeenPlace{*std::move(name), std::string(accessAclIn(directory->acls))};
      error = directory.errnoOrZero();
    }
    if (error != kPlanAnew) co_return Errno(error);
    co_await parts_.timer.afterDelay(attempts * kTrashRetryDelay);
  }
  co_return Errno(EAGAIN);
}

kj::Promise<void> TrashService::awaitQuiet(InodeId inode) {
  auto& holds = parts_.leases.holds();
  if (holds.recall(inode)) co_await holds.returned(inode);
  while (more_.promised.has(inode)) co_await more_.promised.changed();
}

// ---- for other MDTs ----

kj::Promise<Result<TrashWalkResult>> TrashService::walkTrash(TrashWalkPart part) {
  return runWalk(std::move(part), false);
}

kj::Promise<KeptFacts> TrashService::seeKept(InodeId inode) {
  co_await parts_.readers.load([inode](const View& view) {
    (void)describeKept(view, inode, [](ChainId) { return false; });
  });
  while (more_.promised.has(inode)) co_await more_.promised.changed();
  co_return describeKept(*parts_.store.snapshot(), inode,
                         [this](ChainId chain) { return isDataLost(parts_.osts, chain); });
}

kj::Promise<Status> TrashService::purgeTrash(TrashOp op) {
  const auto outcome = co_await parts_.commands.run(std::move(op));
  parts_.reaper.kick();
  co_return outcome.error == 0 ? Status(Done{}) : Errno(outcome.error);
}

}  // namespace trainfs::mds
