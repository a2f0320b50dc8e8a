#include "mds/coordination/multi_mdt/coordinator.h"

#include <sys/stat.h>

#include <algorithm>

#include "mds/coordination/leases/outdated.h"
#include "mds/state/model/command_record.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "striping/directory_stripes.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

bool movesNames(const Operation& op) {
  auto* set = std::get_if<SetXattrOp>(&op);
  return set != nullptr && set->name == striping::kStripesXattr;
}

// The directories of this MDT that a change is about to touch, as far as the request says.
std::set<InodeId> directoriesIn(const Operation& op, const View& view) {
  std::set<InodeId> directories;
  auto add = [&](InodeId inode) {
    if (inode != kNoInode && view.get(inodeKey(inode))) directories.insert(inode);
  };
  for (auto directory : footprintOf(op).directories()) add(directory);
  if (auto* mend = std::get_if<MendOp>(&op)) add(inodeIn(mend->key));
  add(inodeChangedBy(op));
  return directories;
}

}  // namespace

Coordinator::Coordinator(const Services& services, Participant::Peers peers)
    : services_(services),
      mdt_(mdtIndex(*services.store.snapshot())),
      peers_(std::move(peers)),
      mends_(services.store, peers_),
      transactions_(services.options.random()) {}

TransactionId Coordinator::newTransaction() {
  constexpr int kCounterBits = 48;
  constexpr uint64_t kCounterMask = (uint64_t{1} << kCounterBits) - 1;
  return uint64_t{mdt_} << kCounterBits | (++transactions_ & kCounterMask);
}

bool Coordinator::concerns(const Operation& op, uint16_t mdt) const {
  if (movesNames(op)) return true;
  auto* create = std::get_if<CreateOp>(&op);
  if (create != nullptr && S_ISDIR(create->mode) && mdt != kAnyMdt && mdt != mdt_) return true;
  if (!services_.mdts.several()) return false;
  auto view = services_.store.snapshot();
  if (auto inode = inodeChangedBy(op); inode != kNoInode) {
    auto changed = findInode(*view, inode);
    return changed && !changed->stripes.empty();
  }
  const Footprint footprint = footprintOf(op);
  if (footprint.hasAny(Footprint::kLinkCount)) return footprint.inode().birthMdt() != mdt_;
  const auto entries = footprint.entries();
  if (entries.empty() || !entries.front().losesInode()) return false;
  const auto &from = entries.front(), &to = entries.back();
  auto moved = lookup(*view, from.directory, from.name());
  if (entries.size() == 1) return moved && moved->elsewhere;
  auto replaced = lookup(*view, to.directory, to.name());
  if (moved.errnoOrZero() == kNameIsElsewhere) return false;  // only who has the old name leads
  int error = replaced.errnoOrZero();
  if (error == ESTALE || error == kNameIsElsewhere || (moved && moved->elsewhere) ||
      (replaced && replaced->elsewhere))
    return true;
  if (from.directory == to.directory) return false;
  // Only all MDTs together know what is above a directory.
  return (moved && S_ISDIR(moved->attributes.mode)) ||
         (to.before == TouchedEntry::Old::kMoved && replaced && S_ISDIR(replaced->attributes.mode));
}

// ---- one change ----

kj::Promise<Outcome> Coordinator::run(Request request) {
  auto own = directoriesIn(request.command.op, *services_.store.snapshot());
  if (services_.promised.hasAny(own)) co_return Outcome{.error = kPlanAnew};
  auto hold = services_.promised.take(own);
  auto transaction = newTransaction();
  open_.insert(transaction);
  KJ_DEFER(open_.erase(transaction));
  std::vector<uint16_t> promised;
  bool decided = false;
  KJ_DEFER(if (!decided) drop(transaction, promised));

  auto plan = co_await this->plan(request);
  if (!plan) co_return Outcome{.error = plan.error().code()};
  if (request.meant != kNoInode && request.meant != plan->replaced)
    co_return Outcome{.error = ESTALE};
  if (plan->parts.empty()) co_return Outcome{.inode = plan->inode};  // nothing is to be done
  addKeeping(*plan, request.command);
  requireWellFormed(plan->parts[mdt_]);
  // What the request did not name may have been promised to another change since it was looked at.
  auto further = inodesIn(plan->parts[mdt_]);
  for (auto inode : own) further.erase(inode);
  if (services_.promised.hasAny(further)) co_return Outcome{.error = kPlanAnew};
  auto furtherHold = services_.promised.take(std::move(further));
  std::shared_ptr<PromisedInodes::Hold> moving;
  if (!plan->moves.empty()) {
    plan->parts[0].movesDirectories = true;
    if (mdt_ == 0) moving = holdMoves();
    if (mdt_ == 0 && moving == nullptr) co_return Outcome{.error = kPlanAnew};
  }
  auto good = co_await havePromised(transaction, *plan, promised);
  if (good) good = co_await checkCircles(*plan);
  if (!good) co_return Outcome{.error = good.error().code()};

  auto& parts = plan->parts[mdt_];
  auto names = services_.names.hold();
  for (auto& part : parts.inodes)
    if (part.gained.first == kNoInode) names.doom(part.inode);
  LeaseService::Claim claim(services_.leases, kMdsItself);
  // Of names and their directories a client's caller has seen to it.
  Parts kept{.inodes = parts.inodes, .stripes = parts.stripes};
  if (request.command.session == kMdsItself) kept.entries = parts.entries;
  co_await haveForgotten(kept, claim, services_.leases, services_.store);
  auto holders = holdersOf(parts, services_.sessions);
  for (auto inode : request.keepOpen) holders.emplace_back(inode, request.command.session);
  Command decision{.now = services_.choices.now(),
                   .op = DecideOp{.transaction = transaction,
                                  .asked = encodeCommand(request.command),
                                  .parts = parts,
                                  .holders = std::move(holders),
                                  .others = promised,
                                  .inode = plan->inode,
                                  .replaced = plan->replaced,
                                  .lastLink = plan->lastLink,
                                  .runs = plan->runs}};
  decided = true;  // or not: if the log fails, whoever leads next knows
  auto outcome = co_await services_.log.append(std::move(decision));
  if (outcome.error != 0)
    decided = false;
  else if (!promised.empty())
    services_.tasks.add(tell({transaction, promised}, std::move(moving)));
  co_return outcome;
}

// MDT0 has the right to move directories. Null: somebody else moves one.
std::shared_ptr<PromisedInodes::Hold> Coordinator::holdMoves() {
  if (services_.promised.has(kMovesOfDirectories)) return nullptr;
  return std::make_shared<PromisedInodes::Hold>(services_.promised.take({kMovesOfDirectories}));
}

kj::Promise<Status> Coordinator::havePromised(TransactionId transaction, const JointPlan& plan,
                                              std::vector<uint16_t>& promised) {
  for (auto& [mdt, parts] : plan.parts) {
    if (mdt == mdt_) continue;
    promised.push_back(mdt);  // also if its answer is lost
    auto good = co_await peers_(mdt).prepare(transaction, parts);
    if (!good) co_return good;
  }
  co_return Done{};
}

// Those that do not hear of it ask.
void Coordinator::drop(TransactionId transaction, const std::vector<uint16_t>& promised) {
  for (auto mdt : promised)
    services_.tasks.add(peers_(mdt).settle(transaction, false).catch_([](kj::Exception&&) {}));
}

Fate Coordinator::fate(TransactionId transaction, uint16_t mdt) const {
  if (open_.contains(transaction)) return Fate::kOpen;
  auto known = decision(*services_.store.snapshot(), transaction);
  bool has = known && std::ranges::find(known->others, mdt) != known->others.end();
  return has ? Fate::kDecided : Fate::kDropped;
}

void Coordinator::begin() {
  auto moving = mdt_ == 0 ? holdMoves() : nullptr;  // it may have been that
  for (auto& decision : decisions(*services_.store.snapshot()))
    services_.tasks.add(tell(std::move(decision), moving));
}

// MDT0 last: when it lets others move directories, all have done their parts of this one.
kj::Promise<void> Coordinator::tell(Decision decision,
                                    std::shared_ptr<PromisedInodes::Hold> moving) {
  std::ranges::sort(decision.others, std::greater());
  for (auto mdt : decision.others) {
    for (bool told = false;;) {
      try {
        co_await peers_(mdt).settle(decision.transaction, true);
        break;
      } catch (const kj::Exception& exception) {
        if (!std::exchange(told, true))
          spdlog::warn(
              "cannot send the outcome of a cross-MDT transaction to MDT{:04x}: {}; retrying", mdt,
              words(exception));
      }
      co_await services_.timer.afterDelay(services_.options.retryDelay);
    }
  }
  co_await services_.commands.run(ForgetDecisionOp{decision.transaction});
}

// ---- plans ----

kj::Promise<Coordinator::Planned> Coordinator::plan(const Request& request) {
  if (request.plan) return Planned(*request.plan);
  auto& op = request.command.op;
  if (auto* create = std::get_if<CreateOp>(&op)) return planNewDirectory(*create, request);
  if (auto* link = std::get_if<LinkOp>(&op)) return planLink(*link);
  if (auto* unlink = std::get_if<UnlinkOp>(&op))
    return planRemoval(unlink->parent, unlink->name, false);
  if (auto* rmdir = std::get_if<RmdirOp>(&op)) return planRemoval(rmdir->parent, rmdir->name, true);
  if (auto* rename = std::get_if<RenameOp>(&op)) return planRename(*rename, request.command);
  if (auto* mend = std::get_if<MendOp>(&op)) return mends_.plan(mend->key);
  if (movesNames(op)) return planNamesToMove(std::get<SetXattrOp>(op), request.command.identity);
  return planAttributes(inodeChangedBy(op));
}

// A directory is empty if all who have names of it say so, and any of them may have changed it
// last.
kj::Promise<Result<SeenInode>> Coordinator::seeInode(InodeId inode) {
  auto seen = co_await of(inode).seeInode(inode);
  if (!seen || seen->record.stripes.empty()) co_return seen;
  for (auto mdt : striping::mdtsOf(seen->record.stripes, inode)) {
    if (mdt == inode.birthMdt()) continue;
    auto part = co_await peers_(mdt).seeInode(inode);
    if (!part) co_return Errno(kPlanAnew);
    seen->empty &= part->empty;
    auto& times = part->record.attributes;
    striping::addChanges(seen->record.attributes, times.mtime, times.ctime);
  }
  co_return seen;
}

// That a name was seen to lead to. It may have been removed since, with the name or by another one.
kj::Promise<Result<SeenInode>> Coordinator::seeNamed(InodeId directory, const std::string& name,
                                                     InodeId inode) {
  auto seen = co_await seeInode(inode);
  if (seen.errnoOrZero() != ESTALE) co_return seen;
  auto again = co_await seeName(directory, name);
  bool isDamaged = again && again->entry && again->entry->inode == inode;
  co_return Errno(isDamaged ? ESTALE : kPlanAnew);
}

kj::Promise<Coordinator::Planned> Coordinator::planAttributes(InodeId inode) {
  auto seen = co_await of(inode).seeInode(inode);
  if (!seen) co_return seen.error();
  co_return mds::planAttributes(seen->record);
}

// As many as can be moved at once. Whoever wants all of them moved asks until nothing is left to
// do.
kj::Promise<Coordinator::Planned> Coordinator::planNamesToMove(const SetXattrOp& op,
                                                               const Identity& identity) {
  auto mdts = striping::parseMdts(op.value);
  if (mdts.empty()) co_return Errno(EINVAL);
  auto directory = co_await of(op.inode).seeInode(op.inode);
  if (!directory) co_return directory.error();
  auto& record = directory->record;
  if (!record.isDirectory()) co_return Errno(ENOTDIR);
  if (op.inode == kRootInode) co_return Errno(EINVAL);
  if (record.attributes.links == 0) co_return Errno(ENOENT);
  if (identity.uid != 0 && identity.uid != record.attributes.uid) co_return Errno(EPERM);
  if (record.attributes.flags & kSealed) co_return Errno(EROFS);
  for (auto mdt : mdts) {
    auto servers = co_await services_.mdts.findServers(mdt);
    if (servers.empty()) co_return Errno(ENODEV);
  }
  auto move = striping::nextToMove(record.stripes, striping::evenStripes(mdts), op.inode);
  if (!move) co_return JointPlan{.parts = {}, .inode = op.inode};
  auto names = co_await peers_(move->from).seeNames(op.inode, move->first, move->end);
  if (!names) co_return Errno(kPlanAnew);
  co_return mds::planNamesToMove(*directory, *move, *std::move(names));
}

kj::Promise<Coordinator::Planned> Coordinator::planNewDirectory(const CreateOp& op,
                                                                const Request& request) {
  auto servers = co_await services_.mdts.findServers(request.mdt);
  if (servers.empty()) co_return Errno(ENODEV);
  auto parent = co_await seeName(op.parent, op.name);
  if (!parent) co_return parent.error();
  auto inode = co_await peers_(request.mdt).newInode();
  co_return planCreate(op, request.command, *services_.store.snapshot(), *parent, inode);
}

kj::Promise<Coordinator::Planned> Coordinator::planLink(const LinkOp& op) {
  auto to = co_await seeName(op.parent, op.name);
  if (!to) co_return to.error();
  auto file = co_await of(op.inode).seeInode(op.inode);
  if (!file) co_return file.error();
  co_return mds::planLink(op, *to, *file);
}

kj::Promise<Coordinator::Planned> Coordinator::planRemoval(InodeId parent, const std::string& name,
                                                           bool ofDirectory) {
  auto from = co_await seeName(parent, name);
  if (!from) co_return from.error();
  if (!from->entry) co_return Errno(ENOENT);
  auto inode = from->entry->inode;
  auto victim = co_await seeNamed(parent, name, inode);
  if (!victim) co_return victim.error();
  const bool isEnforced = isSealEnforced(*services_.store.snapshot(), victim->record.attributes);
  co_return mds::planRemoval(name, ofDirectory, *from, *victim, isEnforced);
}

kj::Promise<Coordinator::Planned> Coordinator::planRename(const RenameOp& op,
                                                          const Command& command) {
  if (op.exchange && (op.noReplace || op.whiteout)) co_return Errno(EINVAL);
  auto from = co_await seeName(op.parent, op.name);
  if (!from) co_return from.error();
  auto to = co_await seeName(op.newParent, op.newName);
  if (!to) co_return to.error();
  bool linked = from->directory.attributes.links != 0 && to->directory.attributes.links != 0;
  if (!linked || !from->entry) co_return Errno(ENOENT);
  if (op.noReplace && to->entry) co_return Errno(EEXIST);
  if (op.exchange && !to->entry) co_return Errno(ENOENT);
  auto inode = from->entry->inode;
  // POSIX: two names of the same file: nothing happens, successfully.
  if (to->entry && to->entry->inode == inode)
    co_return JointPlan{.parts = {}, .inode = inode, .replaced = inode};
  auto moved = co_await seeNamed(op.parent, op.name, inode);
  if (!moved) co_return moved.error();
  std::optional<SeenInode> replaced;
  if (to->entry) {
    auto seen = co_await seeNamed(op.newParent, op.newName, to->entry->inode);
    if (!seen) co_return seen.error();
    replaced = *std::move(seen);
  }
  co_return mds::planRename(op, command, *services_.store.snapshot(), *from, *to, *moved, replaced);
}

// EINVAL: a directory would end up below itself. To be asked when nobody else moves one.
kj::Promise<Status> Coordinator::checkCircles(const JointPlan& plan) {
  for (auto [directory, parent] : plan.moves) {
    auto within = co_await isWithin(parent, directory);
    if (!within) co_return within.error();
    if (*within) co_return Errno(EINVAL);
  }
  co_return Done{};
}

kj::Promise<Result<bool>> Coordinator::isWithin(InodeId directory, InodeId ancestor) {
  while (directory != kNoInode) {
    auto ascent = co_await of(directory).ascend(directory, ancestor);
    if (!ascent) co_return ascent.error();
    if (ascent->found) co_return true;
    directory = ascent->above;
  }
  co_return false;
}

}  // namespace trainfs::mds
