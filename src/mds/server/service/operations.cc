#include "mds/server/service/operations.h"

#include <dirent.h>
#include <sys/stat.h>

#include <algorithm>

#include "mds/coordination/leases/outdated.h"
#include "mds/coordination/leases/reserved_quota.h"
#include "mds/maintenance/policy/trash_policy.h"
#include "mds/maintenance/relocation/write_pauses.h"
#include "mds/maintenance/tiers/tier_service.h"
#include "mds/maintenance/trees/snapshot_rules.h"
#include "mds/replica/net/session_access.h"
#include "mds/server/service/access_reports.h"
#include "mds/server/service/certain_error.h"
#include "mds/server/service/rename_check.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/privileges.h"
#include "mds/state/ops/state_machine.h"
#include "protocol/permissions.h"
#include "striping/layout.h"
#include "striping/layout_text.h"
#include "striping/pools.h"
#include "trainfs/base/values.h"

namespace trainfs::mds {

namespace {

constexpr uint64_t kEndThisSession = 1;  // Outcome::value beside ESTALE, see state_machine.h

// Between attempts while another change is in the way; each time up to twice as long.
constexpr kj::Duration kPlanAnewDelayLeast = 2 * kj::MILLISECONDS,
                       kPlanAnewDelayMost = 100 * kj::MILLISECONDS;

// Then the truncating client releases the inode and retries, in case the append depends on that.
constexpr kj::Duration kAppendWaitMax = 500 * kj::MILLISECONDS;

// This makes garbage if the file has an object on a lost OST, or is the last to share one.
bool emptiesFile(const Operation& op) {
  auto* set = std::get_if<SetAttrOp>(&op);
  return set != nullptr && (set->mask & kSetSize) && set->sizeBytes == 0;
}

bool isShared(const Operation& op, const View& view) {
  const auto record = findInode(view, inodeChangedBy(op));
  return record && record->isRegular() && decodeLayoutOf(*record).isShared();
}

// What is made in it may inherit from its attributes.
bool changesDirectory(const Operation& op, const View& view) {
  auto record = findInode(view, inodeChangedBy(op));
  return record && record->isDirectory();
}

bool cutsObjects(const Operation& op) {
  auto* set = std::get_if<SetAttrOp>(&op);
  return set != nullptr && (set->mask & kCutObjects) != 0;
}

// By the recorded size.
bool hasObjectsBeyond(const Node& file, uint64_t sizeBytes) {
  if (sizeBytes >= file.attributes.sizeBytes) return false;
  const auto layout = file.layout();
  const auto reachesBeyond = [&](const striping::PlacedObject& placed) {
    const auto& object = placed.object;
    return striping::objectSize(layout, object.component, object.stripe, sizeBytes) <
           striping::objectSize(layout, object.component, object.stripe, file.attributes.sizeBytes);
  };
  return std::ranges::any_of(striping::objectsOf(file.attributes.inode, layout, true),
                             reachesBeyond);
}

// The file whose size or objects it changes, so that it comes before a truncation or after it.
InodeId fileShapedBy(const Operation& op) {
  return footprintOf(op).inodeIf(Footprint::kSize | Footprint::kLayout);
}

// The names that are there afterwards and were not, or led to another inode. Two: of an exchange.
std::vector<Outdated::Name> newNames(const Operation& op) {
  const Footprint footprint = footprintOf(op);
  std::vector<Outdated::Name> names;
  for (const auto wanted : {TouchedEntry::New::kResult, TouchedEntry::New::kExchanged})
    for (auto& entry : footprint.entries())
      if (entry.after == wanted) names.push_back({entry.directory, entry.name()});
  return names;
}

void holdNames(const ChangeRequest& request, const Session& session, NamesInFlight::Hold& hold) {
  const Footprint footprint = footprintOf(request.op);
  for (auto& entry : footprint.changedEntries())
    if (checkName(entry.name())) hold.name(entry.directory, entry.name());
  // A request that is sent again must find its slot's reply, and not be refused while it is logged.
  if (session.access) hold.name({session.id.value}, "/slot" + std::to_string(request.slot));
}

// True if another MDT has the entry by which the client has routed the request.
bool isMisrouted(const Operation& op, const View& view) {
  const Footprint footprint = footprintOf(op);
  const auto entries = footprint.changedEntries();
  if (entries.empty() || !checkName(entries.front().name())) return false;
  const auto& entry = entries.front();
  return loadDirectory(view, entry.directory, entry.name()).errnoOrZero() == kNameIsElsewhere;
}

// The inode behind the name that an rmdir removes or a rename moves to, if this MDT has the name.
InodeId targetOf(const Operation& op, const View& view) {
  const Footprint footprint = footprintOf(op);
  const auto entries = footprint.changedEntries();
  if (entries.empty()) return kNoInode;
  const auto node = mds::lookup(view, entries.back().directory, entries.back().name());
  return node ? node->attributes.inode : kNoInode;
}

// A late report must not mark the objects of a newer layout. While a new layout is in the log, the
// paused writers have reported all their objects already.
bool namesFormerObjects(const ReportOp& report, const Operations::Parts& parts) {
  if (report.exists.empty() || report.generation == 0) return false;
  if (parts.pauses.isCommitting(report.inode)) return true;
  const auto record = findInode(*parts.store.snapshot(), report.inode);
  return record && decodeLayoutOf(*record).generation > report.generation;
}

bool mayChangePaths(const Operation& op) {
  using enum Footprint::Effect;
  return footprintOf(op).hasAny(kPermissions | kOwner | kDirectoryTree);
}

// An atime only grows, so one from a client whose clock is far ahead would stay.
void limitAccessTimes(AccessedOp& op, Time now) {
  constexpr int64_t kAheadSecondsMax = 3600;
  for (auto& file : op.files)
    if (file.time.seconds > now.seconds + kAheadSecondsMax) file.time = now;
}

bool makesTopDirectory(const Operation& op) {
  const auto* create = std::get_if<CreateOp>(&op);
  return create != nullptr && S_ISDIR(create->mode) && create->parent == kRootInode;
}

bool isServing(const MdtTable& mdts, uint16_t mdt) {
  return std::ranges::any_of(
      mdts.addresses(), [mdt](const MdtAddress& each) { return each.index == mdt && each.active; });
}

// The leader must apply the same command as the replicas that decode it.
void dropUnlogged(Operation& op) {
  if (auto* create = std::get_if<CreateOp>(&op)) {
    create->mdt = kAnyMdt;
    create->opening = Opening::kNot;
    create->layoutText.clear();
  } else if (auto* unlink = std::get_if<UnlinkOp>(&op)) {
    unlink->keepOpen = std::vector<InodeId>();
  } else if (auto* rmdir = std::get_if<RmdirOp>(&op)) {
    rmdir->keepOpen = std::vector<InodeId>();
    rmdir->meant = kNoInode;
  } else if (auto* rename = std::get_if<RenameOp>(&op)) {
    rename->keepOpen = std::vector<InodeId>();
    rename->meant = kNoInode;
  }
}

}  // namespace

kj::Promise<void> Operations::execute(std::shared_ptr<Session> session, ChangeRequest request,
                                      ChangeReply& reply) {
  request.attachment = session->attachment;
  // A cross-MDT transaction locks its directory, so those of one directory queue here. If they all
  // retried, the directory would never be free for the transactions that other MDTs coordinate.
  auto queue = parts_.names.hold();
  if (auto directory = jointDirectory(request); directory != kNoInode) queue.name(directory, {});
  if (!queue.isFirst()) co_await queue.untilFirst();
  // A new directory takes one turn of the MDTs' round-robin, however many attempts it needs.
  const bool takesTurn =
      parts_.mdts.several() && makesTopDirectory(request.op) && request.mdt() == kAnyMdt &&
      certainError(*parts_.store.snapshot(), request.op, [](InodeId) { return true; }) == 0;
  // A single MDT repeats attempts too: one that reads a held directory only starts the recall.
  for (auto delay = kPlanAnewDelayLeast;; delay = std::min(2 * delay, kPlanAnewDelayMost)) {
    if (takesTurn && !isServing(parts_.mdts, request.mdt()))
      std::get<CreateOp>(request.op).mdt = parts_.mdts.next();
    co_await attempt(session, request, reply);
    if (reply.error != kPlanAnew) co_return;
    reply = {};
    co_await parts_.mdts.pause(delay);
  }
}

InodeId Operations::jointDirectory(const ChangeRequest& request) const {
  if (!parts_.mdts.several()) return kNoInode;
  const Footprint footprint = footprintOf(request.op);
  const auto entries = footprint.changedEntries();
  if (entries.empty()) return kNoInode;
  bool joint =
      makesTopDirectory(request.op) || parts_.coordinator.concerns(request.op, request.mdt());
  return joint ? entries.front().directory : kNoInode;
}

// The slot does not record such an error. If the reply is lost, the request runs when it is resent.
int Operations::unloggedError(const ChangeRequest& request, const Session& session) {
  if (!footprintOf(request.op).changesEntries()) return 0;
  auto* create = std::get_if<CreateOp>(&request.op);
  if (create != nullptr && !create->layoutText.empty()) return 0;
  int error = certainError(*parts_.store.snapshot(), request.op, [&](InodeId directory) {
    return !parts_.promised.has(directory) && !parts_.leases.holds().isHeld(directory);
  });
  if (error == 0 || request.meant() != kNoInode || isRepeated(request, session)) return 0;
  parts_.statistics.unloggedFailures.add();
  return error;
}

// The steps are plain functions that return what to wait for. A nested coroutine would return in a
// later turn of the event loop, when its result no longer holds and other requests have overtaken.
kj::Promise<void> Operations::attempt(std::shared_ptr<Session> session, ChangeRequest request,
                                      ChangeReply& reply) {
  // Admit. A request that is forbidden or certain to fail must recall nothing.
  auto hold = parts_.names.hold();
  const auto access = session->access;
  holdNames(request, *session, hold);
  if (!hold.isFirst()) co_await hold.untilFirst();
  while (parts_.choices.clock().awaitsVote()) co_await parts_.choices.clock().changed();
  const auto check = access ? access->beginCheck() : nullptr;
  Attempt state{*session, request, reply, check.get()};
  while (auto wait = checkRights(state)) co_await *std::move(wait);
  if (reply.error != 0) co_return;
  if (auto wait = checkSnapshots(state)) co_await *std::move(wait);
  if (reply.error != 0) co_return;
  if (auto wait = fetchPathForTiers(request.op)) co_await *std::move(wait);
  if (auto wait = parts_.trash.prepare(request.op)) co_await *std::move(wait);
  reply.error = unloggedError(request, *session);
  if (reply.error != 0) co_return;

  // Wait until nothing is in the way.
  while (auto wait = recallReservedQuota(request)) co_await *std::move(wait);
  LeaseService::Claim claim(parts_.leases, session->id);
  while (auto wait = nextObstacle(state, claim)) co_await *std::move(wait);
  if (reply.error != 0) co_return;

  // Submit, in the same turn of the event loop.
  Submitted submitted;
  reply.error = prepareAndSubmit(state, hold, submitted);
  if (reply.error != 0) co_return;
  const auto outcome = co_await submitted.outcome;

  // Reply.
  takeOutcome(state, submitted, outcome, claim);
  if (reply.error != 0) co_return;
  if (submitted.opens) {
    if (auto good = co_await created(session, outcome, submitted.writing); !good) {
      // Without a name nobody could ever reach it again.
      if (outcome.value == kMadeUnnamed) (void)co_await release(session, outcome.inode);
      reply = {.error = good.error().code()};
      co_return;
    }
  }
  if (outcome.inode == kNoInode) co_return;
  if (submitted.grownBytes != 0)
    co_await parts_.leases.openers().announceSize(session->id, outcome.inode, submitted.grownBytes);
  // A recall waits for reports: these do not wait for OSTs that are away.
  if (submitted.report && parts_.truncations.has(outcome.inode)) co_return;
  const bool others = describe(*session, outcome.inode, submitted, reply);
  hold.release();
  const bool paused = submitted.writing && parts_.pauses.has(outcome.inode);
  if (others) (void)co_await settle(session->id, *reply.node);
  if (reply.node) reply.node->paused = paused;
  if (reply.node && (submitted.report || submitted.writing)) tellRoom(*reply.node);
}

Operations::Wait Operations::checkRights(Attempt& state) {
  if (state.check == nullptr) return std::nullopt;
  const auto error = state.check->admit(state.request, isRepeated(state.request, state.session));
  if (!error) return state.check->wait();
  state.reply.error = *error;
  return std::nullopt;
}

Operations::Wait Operations::checkSnapshots(Attempt& state) {
  auto checked = checkSnapshotRules(parts_.store, parts_.participant.peers(), state.request.op);
  if (!checked) return std::nullopt;
  return checked->then([this, &state](int error) {
    state.reply.error = isRepeated(state.request, state.session) ? 0 : error;
  });
}

Operations::Wait Operations::fetchPathForTiers(const Operation& op) {
  auto* create = std::get_if<CreateOp>(&op);
  if (create == nullptr || !S_ISREG(create->mode)) return std::nullopt;
  return parts_.tiers.fetchPathOf(create->parent);
}

Operations::Wait Operations::recallReservedQuota(const ChangeRequest& request) {
  auto& holds = parts_.leases.holds();
  if (!holds.anyReserved()) return std::nullopt;
  const InodeId held = holdNearQuota(*parts_.store.snapshot(), holds, request.identity, request.op);
  if (held == kNoInode) return std::nullopt;
  return holds.returned(held);
}

Operations::Wait Operations::nextObstacle(Attempt& state, LeaseService::Claim& claim) {
  auto& request = state.request;
  int& error = state.reply.error;
  if (error != 0) return std::nullopt;
  const bool isBetweenAppends = std::exchange(state.appendEnded, false);
  if (!isItsTurn(request.op, claim))
    return waitForTurn(request.op, claim).then([&state](bool mayGoOn) {
      if (!mayGoOn) state.reply.error = EINPROGRESS;
    });

  if (state.check != nullptr && changingOwner_.contains(inodeChangedBy(request.op)))
    return ownerChanged_.wait();
  if (auto wait = checkRights(state); wait || error != 0) return wait;

  auto step = clearSetGroupId(request, state.session);
  if (!step && !std::exchange(state.areTreesChecked, true))
    step = checkRenamedTrees(parts_, state.session, request);
  if (step) return step->then([&state](int result) { state.reply.error = result; });

  if (auto append = isBetweenAppends ? std::nullopt : awaitAppend(request, state.session))
    return append->then([&state](bool hasEnded) {
      state.appendEnded = hasEnded;
      if (!hasEnded) state.reply.error = EINPROGRESS;
    });
  return refuseIfExecuted(state);
}

Operations::Wait Operations::refuseIfExecuted(Attempt& state) {
  auto* set = std::get_if<SetAttrOp>(&state.request.op);
  if (set == nullptr || !set->sets(kSetSize) ||
      !parts_.leases.openers().mayBeExecuted(set->inode, state.session.id) ||
      isRepeated(state.request, state.session))
    return std::nullopt;
  return parts_.leases.isExecuted(set->inode, state.session.id).then([&state](bool isExecuted) {
    state.reply.error = isExecuted ? ETXTBSY : EINPROGRESS;
  });
}

int Operations::prepareAndSubmit(Attempt& state, NamesInFlight::Hold& hold, Submitted& submitted) {
  auto& request = state.request;
  auto& session = state.session;
  // It has come again meanwhile. What it was answered there, which may be an error, is so for good.
  session.requireAttachment(request.attachment);
  // The name may have moved while the request waited. What follows takes it for absent then.
  if (isMisrouted(request.op, *parts_.store.snapshot()) && !isRepeated(request, session))
    return kNameIsElsewhere;
  if (auto good = prepare(request, session, hold); !good && !isRepeated(request, session))
    return good.error().code();
  return submit(session, request, submitted);
}

void Operations::takeOutcome(Attempt& state, const Submitted& submitted, const Outcome& outcome,
                             const LeaseService::Claim& claim) {
  auto& reply = state.reply;
  if (submitted.changesPaths) ++pathChanges_;
  reply.error = state.check != nullptr ? state.check->translate(outcome.error) : outcome.error;
  reply.existed = outcome.existed;
  reply.time = {.queue = submitted.at - state.request.received,
                .disk = std::chrono::steady_clock::now() - submitted.at};
  reply.sessionOver = outcome.error == ESTALE && outcome.value == kEndThisSession;
  if (reply.error != 0) return;
  tellNames(state.session, claim, reply);
  if (submitted.reap) parts_.reaper.kick();
  if (submitted.report && outcome.value == kSizeToBeAsked) parts_.recovery.kick();
}

std::shared_ptr<void> Operations::noteOwnerChange(const Operation& op) {
  using enum Footprint::Effect;
  const InodeId inode = footprintOf(op).inodeIf(kPermissions | kOwner | kFlags | kProjectOrMarks);
  if (inode == kNoInode) return nullptr;
  changingOwner_.insert(inode);
  return {this, [this, inode](void*) {
            changingOwner_.erase(changingOwner_.find(inode));
            ownerChanged_.notify();
          }};
}

// As in Linux 6.2, a user outside the file's group clears the bit even without group execute
// permission. This is a chmod of its own, which must not undo one that is still in the log.
std::optional<kj::Promise<int>> Operations::clearSetGroupId(const ChangeRequest& request,
                                                            const Session& session) {
  auto* set = std::get_if<SetAttrOp>(&request.op);
  // kGrowSize names no caller. The client clears privileges before it.
  if (set == nullptr || !(set->mask & (kKillPrivileges | kSetUid | kSetGid)) ||
      (set->mask & (kSetMode | kGrowSize)))
    return std::nullopt;
  const auto file = findInode(*parts_.store.snapshot(), set->inode);
  if (!file || !isSetGroupIdWithoutExecute(file->attributes.mode) ||
      maySetGroupId(request.identity, file->attributes.gid) || isRepeated(request, session))
    return std::nullopt;
  if (changingOwner_.contains(set->inode)) return ownerChanged_.wait().then([] { return 0; });
  const SetAttrOp chmod{.inode = set->inode,
                        .mask = kSetMode,
                        .mode = file->attributes.mode & ALLPERMS & ~uint32_t{S_ISGID}};
  if (!maySet(chmod, *file)) return std::nullopt;
  Command command{.session = session.id,
                  .identity = request.identity,
                  .now = parts_.choices.now(),
                  .op = chmod};
  return parts_.log.append(std::move(command))
      .attach(noteOwnerChange(chmod))
      .then([](const Outcome& outcome) -> int { return outcome.error; });
}

int Operations::submit(const Session& session, ChangeRequest& request, Submitted& submitted) {
  cutWhatOthersWrote(session, request.op);
  auto* accessed = std::get_if<AccessedOp>(&request.op);
  const bool reportsAccess = accessed != nullptr;
  if (reportsAccess) limitAccessTimes(*accessed, parts_.choices.now());
  if (auto* report = std::get_if<ReportOp>(&request.op)) {
    if (namesFormerObjects(*report, parts_)) report->exists.clear();
    parts_.recovery.noteReport(*report);
  }
  submitted.grownBytes = growthToAnnounce(session, request.op);
  auto* create = std::get_if<CreateOp>(&request.op);
  submitted.reap = footprintOf(request.op).hasAny(Footprint::kFreesObjects) ||
                   (emptiesFile(request.op) && (!parts_.osts.config().lostTargets.empty() ||
                                                isShared(request.op, *parts_.store.snapshot())));
  submitted.report = std::holds_alternative<ReportOp>(request.op);
  submitted.opens = create != nullptr && create->opening != Opening::kNot && S_ISREG(create->mode);
  submitted.writing = submitted.opens && create->writing;
  submitted.makesDirectory = create != nullptr && S_ISDIR(create->mode);
  bool cuts = cutsObjects(request.op);
  bool joint =
      parts_.coordinator.concerns(request.op, request.mdt()) && !isRepeated(request, session);
  bool another = !joint && request.meant() != kNoInode &&
                 targetOf(request.op, *parts_.store.snapshot()) != request.meant();
  if (another && !isRepeated(request, session)) return ESTALE;
  submitted.names = newNames(request.op);
  if (create != nullptr && !create->unnamed && !joint)
    parts_.leases.table().noteNew(session.id, create->parent, create->newInode);
  submitted.changesPaths = mayChangePaths(request.op);
  auto ownerChange = noteOwnerChange(request.op);
  const uint16_t mdt = request.mdt();
  const InodeId meant = request.meant();
  auto keepOpen = joint ? request.keepOpen() : std::vector<InodeId>();
  dropUnlogged(request.op);
  submitted.at = std::chrono::steady_clock::now();
  Command command{.session = session.id,
                  .slot = request.slot,
                  .sequence = request.sequence,
                  .identity = std::move(request.identity),
                  .now = parts_.choices.now(),
                  .op = std::move(request.op)};
  command.trashing = parts_.trash.decide(command.op, session.id, request.removal);
  auto change = joint  ? parts_.coordinator.run({std::move(command), mdt, std::move(keepOpen), meant})
                : cuts ? parts_.truncations.run(std::move(command))
                : reportsAccess ? parts_.accessReports.append(std::move(command))
                                : parts_.log.append(std::move(command));
  if (submitted.report) change = change.attach(parts_.leases.noteReportInLog(session));
  if (ownerChange) change = change.attach(std::move(ownerChange));
  submitted.outcome = kj::mv(change);
  return 0;
}

// The reports of many writers would cost writers times readers, so they are not announced.
uint64_t Operations::growthToAnnounce(const Session& session, const Operation& op) {
  InodeId file = kNoInode;
  uint64_t sizeBytes = 0;
  auto* report = std::get_if<ReportOp>(&op);
  if (report != nullptr) {
    file = report->inode;
    sizeBytes = report->sizeBytes;
  } else if (auto* write = std::get_if<WriteOp>(&op)) {
    file = write->inode;
    sizeBytes = write->offsetBytes + write->data.size();
  } else if (auto* set = std::get_if<SetAttrOp>(&op); set && (set->mask & (kSetSize | kGrowSize))) {
    file = set->inode;
    sizeBytes = set->sizeBytes;
  }
  if (sizeBytes == 0 || !parts_.leases.openers().any(file, session.id)) return 0;
  auto record = findInode(*parts_.store.snapshot(), file);
  if (!record || sizeBytes <= record->attributes.sizeBytes) return 0;
  if (report == nullptr) return sizeBytes;
  const bool counts = !report->overtaken && report->settings == record->attributes.settings;
  return counts && !hasManyWriters(file) ? sizeBytes : 0;
}

bool Operations::describe(const Session& session, InodeId inode, const Submitted& submitted,
                          ChangeReply& reply) {
  auto& names = submitted.names;
  auto view = parts_.store.snapshot();
  if (!parts_.mdts.isHere(inode))
    reply.node = nodeElsewhere(inode);
  else if (auto node = loadNode(*view, inode))
    reply.node = node->stripes.empty() ? *std::move(node) : nodeElsewhere(inode, DT_DIR);
  const bool others = reply.node && writtenByOthers(*view, session.id, *reply.node);
  if (reply.node && !others) lend(session, *reply.node);
  // A repeated request is told what came of it, and the name may be another's by now.
  auto kept = [&](auto& name) {
    auto directory = loadDirectory(*view, name.directory, name.text);
    auto entry = directory ? findEntry(*view, *directory, name.text) : std::nullopt;
    bool isTold = entry && (entry->record.inode == inode || &name != &names.front());
    return isTold && parts_.leases.keepName(session, name.directory, name.text);
  };
  reply.keepName = !names.empty() && std::ranges::all_of(names, kept);
  // Whose delegation covers it is another directory now.
  if (names.size() == 2) {
    auto other = mds::lookup(*view, names.back().directory, names.back().text);
    if (other && !writtenByOthers(*view, session.id, *other)) {
      lend(session, *other, names.back().directory);
      reply.exchanged = *std::move(other);
    }
  }
  reply.keepNames = submitted.makesDirectory && reply.node && !reply.node->elsewhere &&
                    isEmpty(*view, inode) && parts_.leases.keepNames(session, inode);
  return others;
}

void Operations::tellNames(const Session& session, const LeaseService::Claim& claim,
                           ChangeReply& reply) {
  auto directories = claim.directories();
  if (directories.empty()) return;
  auto view = parts_.store.snapshot();
  reply.removed = claim.going();
  if (reply.removed != kNoInode) {
    // If it lives on, the client may have pages of it for a moment: by another delegation, now.
    if (auto left = loadNode(*view, reply.removed))
      lend(session, *left);
    else
      parts_.leases.table().forgetDirectory(reply.removed);
  }
  for (auto directory : directories) {
    auto node = loadNode(*view, directory);
    if (!node || !node->stripes.empty()) continue;
    lend(session, *node);
    reply.directories.push_back(*std::move(node));
  }
}

void Operations::tellRoom(Node& node) {
  node.room = roomFor(*parts_.store.snapshot(), node.attributes, parts_.sessions.size(),
                      parts_.choices.now());
}

bool Operations::isItsTurn(const Operation& op, LeaseService::Claim& claim) {
  if (parts_.truncations.has(fileShapedBy(op))) return false;
  auto outdated = outdatedBy(*parts_.store.snapshot(), op);
  return !isPromised(op, outdated) && claim.covers(std::move(outdated));
}

kj::Promise<bool> Operations::waitForTurn(const Operation& op, LeaseService::Claim& claim) {
  auto& truncations = parts_.truncations;
  const auto shaped = fileShapedBy(op);
  for (auto deadline = truncations.shortDeadline(); truncations.has(shaped);)
    co_await truncations.changed(deadline);
  auto outdated = outdatedBy(*parts_.store.snapshot(), op);
  if (isPromised(op, outdated)) {
    co_await parts_.promised.changed();
    co_return true;
  }
  claim.covers(std::move(outdated));
  co_return co_await parts_.leases.recall(claim, fileHeldBy(op));
}

// An append that has found the old end of the file would write there after the truncation.
std::optional<kj::Promise<bool>> Operations::awaitAppend(const ChangeRequest& request,
                                                         const Session& session) {
  auto* set = std::get_if<SetAttrOp>(&request.op);
  if (set == nullptr || !(set->mask & kSetSize)) return std::nullopt;
  auto ended = parts_.locks.afterAppend(set->inode, session.id);
  if (!ended || isRepeated(request, session)) return std::nullopt;
  auto timeout = parts_.mdts.pause(kAppendWaitMax).then([] { return false; });
  return ended->then([] { return true; }).exclusiveJoin(kj::mv(timeout));
}

bool Operations::isPromised(const Operation& op, const Outdated& outdated) const {
  if (!parts_.promised.any()) return false;
  bool ofNames = footprintOf(op).changesEntries();
  if (!ofNames && !changesDirectory(op, *parts_.store.snapshot())) return false;
  return std::ranges::any_of(outdated.inodes,
                             [&](auto& changed) { return parts_.promised.has(changed.inode); });
}

// What prepare() refuses may have been done before, when there was nothing to refuse, and the
// answer was lost: then the slot knows it, in every snapshot that has what was done. apply() gives
// the answer.
bool Operations::isRepeated(const ChangeRequest& request, const Session& session) {
  Command command{.session = session.id, .slot = request.slot, .sequence = request.sequence};
  return mds::isRepeated(command, *parts_.store.snapshot());
}

// The client has the file open from now on. Its mark is made again if a resumption in between has
// taken the open for a lost one, or a release of a file that was there already is under way.
kj::Promise<Status> Operations::created(std::shared_ptr<Session> session, Outcome made,
                                        bool writing) {
  if (session->access && !session->access->admitCreated(made.inode, writing))
    co_return Errno(EACCES);
  if (!parts_.sessions.opened(*session, {made.inode, writing})) co_return Errno(ENFILE);
  if (!writing) co_return Done{};
  bool marked = related(*parts_.store.snapshot(), Relation::kWriter, session->id, made.inode);
  if (!made.existed && marked) co_return Done{};
  auto outcome = co_await parts_.commands.run(OpenWriteOp{made.inode}, session->id);
  if (outcome.error != 0) co_return Errno(outcome.error);
  co_return Done{};
}

Status Operations::prepare(ChangeRequest& request, const Session& session,
                           NamesInFlight::Hold& hold) {
  // An older replica would stop at the command.
  const FeatureLevel needed = featureLevelOf(request.op);
  if (needed != 0 && featureLevels(*parts_.store.snapshot()).level < needed)
    return Errno(EOPNOTSUPP);
  if (auto* create = std::get_if<CreateOp>(&request.op)) return prepareCreate(*create, session);
  if (auto* rmdir = std::get_if<RmdirOp>(&request.op)) {
    prepareRemoval(rmdir->parent, rmdir->name, request, session, hold, rmdir->holders);
  } else if (auto* unlink = std::get_if<UnlinkOp>(&request.op)) {
    prepareRemoval(unlink->parent, unlink->name, request, session, hold, unlink->holders);
  } else if (auto* rename = std::get_if<RenameOp>(&request.op)) {
    if (rename->whiteout) rename->newInode = parts_.choices.newInode();
    prepareRemoval(rename->newParent, rename->newName, request, session, hold, rename->holders);
  } else {
    return prepareLayout(request, session);
  }
  return Done{};
}

Status Operations::prepareCreate(CreateOp& op, const Session& session) {
  op.newInode = parts_.choices.newInode();
  bool regular = S_ISREG(op.mode);
  if (!op.layoutText.empty()) {
    auto parsed = striping::parseLayout(op.layoutText);
    if (!parsed.error.empty()) return Errno(EINVAL);
    if (auto good = parts_.choices.admitCopies(parsed.layout); !good) return good;
    if (int error = parts_.choices.admitParitySetting(parsed.layout).error) return Errno(error);
    op.layout = std::move(parsed.layout);
  } else if (regular) {
    op.layout = inheritedLayout(*parts_.store.snapshot(), op.parent, parts_.mdts.rootLayout());
  }
  if (!regular) return Done{};
  parts_.tiers.place(op.layout, op.parent, op.name);
  auto placed = parts_.choices.place(op.layout, session.node);
  if (!placed) return placed.error();
  op.layout = *std::move(placed);
  return Done{};
}

// The attribute trainfs.layout is not stored as one.
Status Operations::prepareLayout(ChangeRequest& request, const Session& session) {
  auto* set = std::get_if<SetXattrOp>(&request.op);
  auto* remove = std::get_if<RemoveXattrOp>(&request.op);
  if (remove != nullptr && remove->name == kLayoutXattr) {
    request.op = SetLayoutOp{.inode = remove->inode};
  } else if (set != nullptr && set->name == kLayoutXattr) {
    auto node = loadNode(*parts_.store.snapshot(), set->inode);
    if (!node) return node.error();
    auto layout = newLayout(*node, set->value, session);
    if (!layout) return layout.error();
    request.op = SetLayoutOp{.inode = set->inode,
                             .layout = *std::move(layout),
                             .create = set->create,
                             .replace = set->replace};
  }
  return Done{};
}

// The client has chosen what to truncate by the size that it knew. Other clients may have written
// since then: their data must go beyond a size that is set, and must stay everywhere else.
void Operations::cutWhatOthersWrote(const Session& session, Operation& op) {
  auto* set = std::get_if<SetAttrOp>(&op);
  if (set == nullptr || !(set->mask & (kSetSize | kGrowSize))) return;
  const bool cuts = cutsObjects(op);
  if (cuts && set->keepBytes > set->sizeBytes) return;  // apply() refuses it
  auto view = parts_.store.snapshot();
  auto node = loadNode(*view, set->inode);
  if (!node || !S_ISREG(node->attributes.mode)) return;
  const bool others = writtenByOthers(*view, session.id, *node);
  const bool hasGrown = cuts ? node->attributes.sizeBytes > set->keepBytes
                             : hasObjectsBeyond(*node, set->sizeBytes);
  if (!others && !hasGrown) return;
  set->keepBytes = set->sizeBytes;
  if (set->mask & kSetSize)
    set->mask |= kCutObjects;
  else
    set->mask &= ~uint32_t{kCutObjects};
}

Result<Layout> Operations::newLayout(const Node& node, std::string_view text,
                                     const Session& session) {
  if (text.starts_with(tiering::kExpectedSizePrefix)) {
    const auto sizeBytes = parseSize(text.substr(tiering::kExpectedSizePrefix.size()));
    if (!sizeBytes) return Errno(EINVAL);
    const auto layout = parts_.tiers.layoutForSize(node.attributes.inode, *sizeBytes);
    return layout ? parts_.choices.place(*layout, session.node) : layout;
  }
  auto parsed = striping::parseLayout(text);
  if (!parsed.error.empty() || parsed.layout.components.empty()) return Errno(EINVAL);
  if (!namesKnownOsts(parsed.layout)) return Errno(EINVAL);
  if (!striping::checkPools(parsed.layout, parts_.osts.config().pools).empty())
    return Errno(EINVAL);
  if (auto good = parts_.choices.admitCopies(parsed.layout); !good) return good.error();
  if (int error = parts_.choices.admitParitySetting(parsed.layout).error) return Errno(error);
  if (!S_ISREG(node.attributes.mode)) return parsed.layout;
  parts_.tiers.place(parsed.layout, node.attributes.inode);
  return parts_.choices.place(parsed.layout, session.node);
}

// A directory's default is not placed, and would make every create in it fail.
bool Operations::namesKnownOsts(const Layout& layout) const {
  auto isKnown = [&](uint32_t ost) { return parts_.osts.find(ost) && !parts_.osts.isLost(ost); };
  for (auto& component : layout.components) {
    if (component.stripeOffset != kAnyOst && !isKnown(component.stripeOffset)) return false;
    if (!std::ranges::all_of(component.ostList, isKnown)) return false;
  }
  return true;
}

void Operations::prepareRemoval(InodeId parent, const std::string& name,
                                const ChangeRequest& request, const Session& session,
                                NamesInFlight::Hold& hold,
                                std::vector<std::pair<InodeId, SessionId>>& holders) {
  auto victim = mds::lookup(*parts_.store.snapshot(), parent, name);
  if (!victim) return;  // apply() says why
  InodeId inode = victim->attributes.inode;
  hold.doom(inode);
  for (auto holder : parts_.sessions.holders(inode)) holders.emplace_back(inode, holder);
  auto& keepOpen = request.keepOpen();
  if (std::find(keepOpen.begin(), keepOpen.end(), inode) != keepOpen.end())
    holders.emplace_back(inode, session.id);
  // An earlier release would take away what they are about to hold.
  if (!holders.empty()) parts_.commands.runWhatWaits();
}

}  // namespace trainfs::mds
