#include "client/dirops/async_dirops.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/status_of.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::client {

namespace {

using Kind = BatchedChange::Kind;
using Pace = BatchQueue::Pace;

constexpr std::chrono::milliseconds kTickTime{500};
// Parents are where directories were last seen, so after renames they may form a cycle.
constexpr int kUsedAncestorsMax = 32;

// Placement goes round the OSTs, also for numbers that stay unused. With even sizes the first file
// of each hold would often land on the same OST.
constexpr uint32_t kNumbersFirst = 31, kNumbersMax = 251;
static_assert(kNumbersMax <= kNumbersPerGrantMax);

}  // namespace

AsyncDirops::AsyncDirops(MdsInbox& inbox, MdsEvents& events, const BatchQueue::Later& later,
                         Switches switches, RecordFile* records)
    : inbox_(inbox),
      later_(later),
      switches_(std::move(switches)),
      records_(records),
      queue_(inbox, events, later, records) {
  if (records == nullptr) return;
  auto inherited = records->take<HoldRecord>();
  std::ranges::sort(inherited, {}, [](const auto& record) { return record->number; });
  const std::lock_guard lock(mutex_);
  std::vector<RecordedChange> changes;
  for (auto& record : inherited) {
    if (record->fact != HoldRecord::Fact::kHold) {
      changes.emplace_back(std::move(record));
      continue;
    }
    Directory& directory = watch(record->directory);
    directory.record = std::move(record);
  }
  if (!changes.empty())
    spdlog::info("sending {} asynchronous creates and unlinks of the previous client process",
                 changes.size());
  queue_.inherit(std::move(changes));
  for (auto& [id, directory] : directories_) giveBack(id, directory);
}

std::string_view AsyncDirops::brokenInvariant() {
  const std::lock_guard lock(mutex_);
  size_t active = 0;
  for (const auto& [id, directory] : directories_) {
    const State state = directory.state;
    if (state != State::kWatched) ++active;
    const bool awaitsReply = state == State::kAsked || state == State::kUnwanted;
    if (state != State::kHeld && directory.asking != awaitsReply)
      return "the state of a hold shows whether its request is in flight";
    if (state == State::kHeld && !directory.record && records_ != nullptr && records_->isComplete())
      return "every hold has a restart record";
    size_t numbers = 0;
    for (const NumberGrant& grant : directory.grants) numbers += grant.layouts.size() - grant.used;
    if (numbers != directory.numbersLeft) return "every unused inode number is counted";
  }
  if (active != active_) return "every hold is counted";
  if (active != 0 && !ticking_) return "an idle hold will be returned";
  return queue_.brokenInvariant();
}

// ---- local changes ----

AsyncDirops::Ticket AsyncDirops::ticketFor(InodeId directory, bool allKinds) {
  if (allKinds ? !writesBehind() : !isOn()) return 0;
  const std::lock_guard lock(mutex_);
  const auto found = directories_.find(directory);
  if (found == directories_.end() || found->second.state != State::kHeld) return 0;
  return !allKinds || found->second.allKinds ? found->second.ticket : 0;
}

AsyncDirops::Directory* AsyncDirops::heldBy(Ticket ticket, InodeId id) {
  const auto found = directories_.find(id);
  if (found == directories_.end() || found->second.state != State::kHeld ||
      found->second.ticket != ticket || queue_.isFull(id.birthMdt()))
    return nullptr;
  return &found->second;
}

AsyncDirops::Entry& AsyncDirops::numbersFor(Entry& entry) {
  const auto lender = directories_.find(entry.second.lender);
  const bool lends = lender != directories_.end() && lender->second.state == State::kHeld &&
                     lender->second.ticket == entry.second.lenderTicket;
  return lends ? *lender : entry;
}

// A program that works on a tree comes back to the ancestors.
void AsyncDirops::markUsed(Directory& directory) {
  const auto now = directory.usedAt = Clock::now();
  auto above = directories_.find(directory.parent);
  for (int level = 0; above != directories_.end() && level < kUsedAncestorsMax; ++level) {
    above->second.usedAt = now;
    above = directories_.find(above->second.parent);
  }
}

std::optional<AsyncDirops::Created> AsyncDirops::create(
    Ticket ticket, BatchedChange change, const std::function<bool(const Layout&)>& isUsable) {
  const InodeId id = change.directory;
  const std::lock_guard lock(mutex_);
  Directory* directory = heldBy(ticket, id);
  if (directory == nullptr) return std::nullopt;
  Entry& lender = numbersFor(*directories_.find(id));
  auto& [lenderId, numbers] = lender;
  if (numbers.grants.empty() || numbers.owner != Owner{change.uid, change.gid}) return std::nullopt;
  NumberGrant& grant = numbers.grants.front();
  if (!isUsable(*grant.layouts[grant.used]) || Clock::now() - grant.at > kGrantAgeMax) {
    giveBack(lenderId, numbers);
    return std::nullopt;
  }
  markUsed(*directory);
  if (change.kind == Kind::kMkdir && (!grant.forSubdirectories || !makeRoomForHold()))
    return std::nullopt;
  // The hold that has made room may be one of these two.
  if (directory->state != State::kHeld || numbers.state != State::kHeld) return std::nullopt;
  Created created{.inode = {grant.first.value + grant.used},
                  .layout = grant.layouts[grant.used],
                  .time = queue_.now(id.birthMdt()),
                  .room = numbers.grants.back().room};
  if (++grant.used == grant.layouts.size()) numbers.grants.pop_front();
  if (change.kind == Kind::kCreate) files_[created.inode] = {{id, directory->filesTag}};
  if (change.kind == Kind::kMkdir) holdMade(created.inode, id, lender);
  change.inode = created.inode;
  change.time = created.time;
  queue_.add(std::move(change));
  if (--numbers.numbersLeft <= numbers.lastAsked / 2) ask(lenderId, numbers);
  return created;
}

// The MDS begins this hold with the mkdir.
void AsyncDirops::holdMade(InodeId id, InodeId parent, const Entry& lender) {
  Directory& made = watch(id);
  made.record = {records_, {.directory = id}};
  made.state = State::kHeld;
  made.ticket = made.filesTag = ++tags_;
  made.allKinds = made.isNew = true;
  made.withRenames = lender.second.withRenames;
  made.grantedAt = lender.second.grantedAt;
  made.parent = parent;
  made.lender = lender.first;
  made.lenderTicket = lender.second.ticket;
  ++active_;
}

std::optional<Time> AsyncDirops::unlink(Ticket ticket, uint64_t failures, BatchedChange change) {
  const std::lock_guard lock(mutex_);
  Directory* directory = heldBy(ticket, change.directory);
  if (directory == nullptr) return std::nullopt;
  markUsed(*directory);
  const Time time = change.time = queue_.now(change.directory.birthMdt());
  // It may follow a rename that has just failed, and that the ledger does not have yet.
  if (!queue_.addUnlessFailed(std::move(change), failures)) return std::nullopt;
  return time;
}

std::optional<Time> AsyncDirops::rmdir(Ticket ticket, Ticket ofVictim, BatchedChange change) {
  const InodeId victimId = change.inode;
  const std::lock_guard lock(mutex_);
  Directory* directory = heldBy(ticket, change.directory);
  Directory* victim = heldBy(ofVictim, victimId);
  if (directory == nullptr || victim == nullptr || victim->asking) return std::nullopt;
  markUsed(*directory);
  const Time time = change.time = queue_.now(victimId.birthMdt());
  queue_.add(std::move(change));
  giveBack(victimId, *victim, {}, Pace::kGather);
  return time;
}

// Other clients may cache the name of an older directory, and their kernels learn of a new owner
// only from a lookup. Reserved numbers are for one group.
std::optional<Time> AsyncDirops::setAttributes(Ticket ticket, BatchedChange change, Rights rights) {
  const bool changesGroup = rights == Rights::kOtherGroup;
  const bool needsNew =
      change.inode == change.directory && (rights != Rights::kSame || !queuesRenames());
  const std::lock_guard lock(mutex_);
  Directory* directory = heldBy(ticket, change.directory);
  if (directory == nullptr || (needsNew && !directory->isNew) || (changesGroup && directory->owner))
    return std::nullopt;
  if (changesGroup) directory->lender = kNoInode;
  markUsed(*directory);
  const Time time = change.time = std::max(change.time, queue_.now(change.directory.birthMdt()));
  queue_.add(std::move(change));
  return time;
}

// A full MDT grants no hold. So links, which take no reserved number, need a recent grant.
std::optional<Time> AsyncDirops::rename(const RenameTickets& tickets, BatchedChange change) {
  const std::lock_guard lock(mutex_);
  Directory* directory = heldBy(tickets.ticket, change.directory);
  Directory* other = heldBy(tickets.ofOther, change.otherDirectory);
  if (directory == nullptr || other == nullptr || !directory->withRenames) return std::nullopt;
  const Kind kind = change.kind;
  auto& [lenderId, lender] = numbersFor(*directories_.find(change.directory));
  if (kind == Kind::kLink && Clock::now() - lender.grantedAt > kGrantAgeMax) {
    giveBack(lenderId, lender);
    return std::nullopt;
  }
  const InodeId file = change.inode;
  const Home home{change.directory, directory->filesTag};
  const Home otherHome{change.otherDirectory, other->filesTag};
  const Time time = change.time = queue_.now(file.birthMdt());
  if (!queue_.addUnlessFailed(std::move(change), tickets.failures)) return std::nullopt;
  markUsed(*directory);
  if (other != directory) markUsed(*other);
  noteRenamed(kind, file, home, otherHome);
  return time;
}

void AsyncDirops::noteRenamed(Kind kind, InodeId file, const Home& home, const Home& other) {
  linked_.erase(file);
  if (kind == Kind::kLink && linked_.size() < kLinkedFilesMax) linked_[file] = {home, other};
  const auto created = files_.find(file);
  if (created == files_.end() || home.directory == other.directory) return;
  if (kind == Kind::kRename && isPrivate(created->second.home))
    created->second.home = other;
  else
    files_.erase(created);
}

InodeId AsyncDirops::otherDirectoryOf(InodeId file, InodeId directory) {
  const std::lock_guard lock(mutex_);
  const auto found = linked_.find(file);
  if (found == linked_.end()) return kNoInode;
  const auto& [one, other] = found->second;
  if (!isPrivate(one) || !isPrivate(other)) return kNoInode;
  if (one.directory == directory) return other.directory;
  return other.directory == directory ? one.directory : kNoInode;
}

bool AsyncDirops::isPrivate(const Home& home) const {
  const auto found = directories_.find(home.directory);
  return found != directories_.end() && found->second.state == State::kHeld &&
         found->second.filesTag == home.tag;
}

std::optional<Pace> AsyncDirops::paceOf(InodeId file) {
  const auto found = files_.find(file);
  if (found == files_.end() || !isPrivate(found->second.home) || queue_.isFull(file.birthMdt()))
    return std::nullopt;
  return found->second.awaited ? Pace::kAtOnce : Pace::kGather;
}

// Only the last report of a file has no caller that waits for it.
bool AsyncDirops::report(const ReportOp& op, Answer<Outcome>& answer) {
  const std::lock_guard lock(mutex_);
  const auto pace = paceOf(op.inode);
  if (!pace || op.exists.size() > kBatchedObjectsMax) return false;
  queue_.add({.kind = Kind::kReport, .inode = op.inode, .report = op},
             op.stillWriting ? Pace::kAtOnce : *pace, std::move(answer));
  return true;
}

bool AsyncDirops::release(InodeId file, Answer<Done>& answer) {
  const std::lock_guard lock(mutex_);
  const auto pace = paceOf(file);
  files_.erase(file);
  if (!pace) return false;
  queue_.add(
      {.kind = Kind::kRelease, .inode = file}, *pace,
      [answer = std::move(answer)](const Result<Outcome>& outcome) { answer(statusOf(outcome)); });
  return true;
}

void AsyncDirops::hurry(InodeId file) {
  const std::lock_guard lock(mutex_);
  if (const auto found = files_.find(file); found != files_.end()) found->second.awaited = true;
  queue_.afterInode(file, [] {});
}

void AsyncDirops::expose(InodeId inode) {
  const std::lock_guard lock(mutex_);
  files_.erase(inode);
  linked_.erase(inode);
  if (const auto found = directories_.find(inode); found != directories_.end())
    found->second.filesTag = ++tags_;
}

// ---- taking holds ----

AsyncDirops::Directory& AsyncDirops::watch(InodeId id) {
  if (!std::exchange(ticking_, true)) later_(kTickTime, [this] { tick(); });
  return directories_[id];
}

// A program that has just worked in the parent, or holds a sibling, is likely to go on here.
void AsyncDirops::noteUse(InodeId id, InodeId parent, const Identity* creator) {
  const std::lock_guard lock(mutex_);
  if (closed_ || queue_.isSuspended() ||
      (directories_.size() >= kDirectoriesMax && !directories_.contains(id)))
    return;
  watch(id);
  auto& [askedId, directory] = numbersFor(*directories_.find(id));
  const auto now = Clock::now();
  if (directory.state == State::kWatched) {
    if (now - std::exchange(directory.usedAt, now) > kIdleTime) directory.streak = 0;
    const bool isInTree = queuesRenames() && parent != kNoInode && parent != id;
    const bool isGuess = ++directory.streak == 1 && isInTree && directories_.contains(parent);
    if ((directory.streak < kStreak && !isGuess) || now < directory.pausedUntil ||
        now < suspendedUntil_ || (isInTree ? !makeRoomForHold() : active_ >= holdsMax()))
      return;
    beginHold(askedId, directory);
    directory.isGuess = isGuess;
    if (isInTree && directories_.size() < kDirectoriesMax) watch(directory.parent = parent);
  } else if (directory.state != State::kHeld || creator == nullptr || directory.numbersLeft != 0) {
    return;
  }
  if (creator != nullptr && !directory.owner) directory.owner = {creator->uid, creator->gid};
  ask(askedId, directory);
}

void AsyncDirops::afterRequest(InodeId id, bool needsNumber, std::function<void()> next) {
  std::shared_ptr<Waiters> waiters;  // destroyed without the lock
  std::unique_lock lock(mutex_);
  if (const auto found = directories_.find(id); found != directories_.end()) {
    Directory& asked = needsNumber ? numbersFor(*found).second : found->second;
    const bool lacksNumber = needsNumber && asked.state == State::kHeld && asked.numbersLeft == 0;
    if (asked.asking && (asked.state == State::kAsked || lacksNumber))
      waiters = asked.waiters.lock();
    if (waiters) return waiters->push_back(std::move(next));
  }
  lock.unlock();
  next();
}

void AsyncDirops::noteMade(InodeId id) {
  const std::lock_guard lock(mutex_);
  if (!closed_ && directories_.size() < kDirectoriesMax) watch(id).streak = kStreak - 1;
}

void AsyncDirops::expectRemoval(InodeId id, InodeId parent) {
  const std::lock_guard lock(mutex_);
  if (!directories_.contains(parent) || directories_.size() >= kDirectoriesMax) return;
  Directory& directory = watch(id);
  directory.parent = parent;
  markUsed(directory);
  if (directory.state != State::kWatched || Clock::now() < directory.pausedUntil ||
      !makeRoomForHold())
    return;
  beginHold(id, directory);
  directory.isGuess = true;
  ask(id, directory);
}

size_t AsyncDirops::holdsMax() const {
  return hasNewMdss_ && queuesRenames() ? kHoldsPerSessionMax : kHoldsOfOlderMdsMax;
}

// A hold counts until the MDS has its end, so this returns the least used one well before the
// limit.
bool AsyncDirops::makeRoomForHold() {
  if (closed_ || queue_.isSuspended() || Clock::now() < suspendedUntil_) return false;
  if (active_ < holdsMax() * 3 / 4) return true;
  Entry* oldest = nullptr;
  for (auto& entry : directories_)
    if (entry.second.state == State::kHeld &&
        (oldest == nullptr || entry.second.usedAt < oldest->second.usedAt))
      oldest = &entry;
  if (oldest != nullptr) giveBack(oldest->first, oldest->second, {}, Pace::kGather);
  return active_ < holdsMax();
}

void AsyncDirops::beginHold(InodeId id, Directory& directory) {
  directory.record = {records_, {.directory = id}};
  directory.state = State::kAsked;
  ++active_;
}

// The MDS must have the directory, with its present attributes. The queue of an evicted session
// must have failed: a new change would miss those losses in its checks, or be cancelled with them.
void AsyncDirops::ask(InodeId id, Directory& directory) {
  if (std::exchange(directory.asking, true)) return;
  if (directory.owner)
    directory.lastAsked = std::clamp((2 * directory.lastAsked) + 1, kNumbersFirst, kNumbersMax);
  const Owner owner = directory.owner.value_or(Owner{});
  const HoldWanted wanted{
      id, owner.uid, owner.gid, directory.lastAsked, writesBehind(), directory.isGuess};
  auto waiters = std::make_shared<Waiters>();
  directory.waiters = waiters;
  auto answer = [this, id, waiters = std::move(waiters)](Result<NumberGrant> grant) {
    granted(id, std::move(grant), *waiters);
  };
  inbox_.post([this, wanted, answer = std::move(answer)] {
    queue_.afterLost(wanted.directory.birthMdt(), [this, wanted, answer] {
      queue_.afterEntry(wanted.directory, {},
                        [this, wanted, answer] { inbox_.put(makeHoldRequest(wanted, answer)); });
    });
  });
}

void AsyncDirops::granted(InodeId id, Result<NumberGrant> grant, Waiters& waiters) {
  std::unique_lock lock(mutex_);
  const Waiters ready = std::exchange(waiters, {});
  takeGrant(id, directories_.at(id), std::move(grant));
  lock.unlock();
  for (const auto& next : ready) next();
}

void AsyncDirops::takeGrant(InodeId id, Directory& directory, Result<NumberGrant> grant) {
  directory.asking = false;
  const bool wasGuess = std::exchange(directory.isGuess, false);
  const int error = grant.errnoOrZero();
  if (error == EOPNOTSUPP && !std::exchange(warned_, true))
    spdlog::warn(
        "mount option async_dirops needs feature level {}; creates and unlinks stay synchronous "
        "until 'tfs upgrade' has activated it",
        kLevelAsyncDirops);
  if (directory.state == State::kUnwanted) return giveBack(id, directory);
  if (directory.state == State::kHeld && error != 0) {
    if (error != EAGAIN) giveBack(id, directory, kPause);
    return;
  }
  if (error != 0) {
    if (!wasGuess) directory.pausedUntil = Clock::now() + kPause;
    const uint32_t streak = wasGuess ? directory.streak : 0;  // so that it does not guess again
    reset(directory);
    directory.streak = streak;
    return;
  }
  queue_.noteClock(id.birthMdt(), {grant->mdsTime, grant->askedAt, grant->at});
  if (std::exchange(directory.state, State::kHeld) == State::kAsked) {
    directory.ticket = directory.filesTag = ++tags_;
    directory.usedAt = Clock::now();
  }
  directory.allKinds = grant->allKinds;
  directory.withRenames = grant->withRenames;
  directory.grantedAt = grant->at;
  hasNewMdss_ |= grant->withRenames;
  directory.numbersLeft += grant->layouts.size();
  if (!grant->layouts.empty()) directory.grants.push_back(*std::move(grant));
}

// ---- returning holds ----

// A request for the hold and its end are never in flight together, so their order is certain.
void AsyncDirops::giveBack(InodeId id, Directory& directory, Clock::duration pause, Pace pace) {
  directory.pausedUntil = std::max(directory.pausedUntil, Clock::now() + pause);
  if (directory.state == State::kReturning) return;
  if (directory.state == State::kWatched) ++active_;
  directory.state = directory.asking ? State::kUnwanted : State::kReturning;
  if (directory.asking) return;
  queue_.add({.kind = Kind::kReturnHold, .directory = id}, pace,
             [this, id](const Result<Outcome>&) {
               const std::lock_guard lock(mutex_);
               reset(directories_.at(id));
             });
}

void AsyncDirops::reset(Directory& directory) {
  directory = {.pausedUntil = directory.pausedUntil};
  --active_;
}

void AsyncDirops::recalled(InodeId directory) {
  const std::lock_guard lock(mutex_);
  giveBack(directory, watch(directory), kPause);
}

// A request that is in flight is resent in the new session, and may get a hold there.
void AsyncDirops::lose(uint16_t mdt) {
  const std::lock_guard lock(mutex_);
  queue_.lose(mdt);
  std::erase_if(files_, [&](const auto& file) { return file.first.birthMdt() == mdt; });
  for (auto& [id, directory] : directories_) {
    if (id.birthMdt() != mdt) continue;
    if (directory.asking)
      directory.state = State::kUnwanted;
    else if (directory.state == State::kHeld)
      reset(directory);
  }
}

void AsyncDirops::suspend(std::chrono::milliseconds duration) {
  const std::lock_guard lock(mutex_);
  suspendedUntil_ = std::max(suspendedUntil_, Clock::now() + duration);
  for (auto& [id, directory] : directories_)
    if (directory.state != State::kWatched) giveBack(id, directory);
}

void AsyncDirops::close(std::function<void()> done) {
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    for (auto& [id, directory] : directories_)
      if (directory.state != State::kWatched) giveBack(id, directory);
  }
  queue_.afterAll(std::move(done));
}

// rsync makes directories long before it fills them, and git returns to each of its 256.
bool AsyncDirops::isIdle(const Directory& directory, Clock::time_point now) const {
  if (now - directory.usedAt <= kIdleTime) return false;
  if (!queuesRenames() || now - directory.usedAt > kIdleTimeInTree) return true;
  return std::ranges::none_of(std::array{directory.lender, directory.parent}, [&](InodeId id) {
    const auto above = directories_.find(id);
    return above != directories_.end() && now - above->second.usedAt <= kIdleTime;
  });
}

void AsyncDirops::tick() {
  const std::lock_guard lock(mutex_);
  const auto now = Clock::now();
  for (auto& [id, directory] : directories_)
    if (directory.state == State::kHeld && isIdle(directory, now)) giveBack(id, directory);
  std::erase_if(directories_, [&](const auto& each) {
    const Directory& directory = each.second;
    return directory.state == State::kWatched && now - directory.usedAt > kIdleTime &&
           now >= directory.pausedUntil;
  });
  std::erase_if(linked_, [this](const auto& each) {
    return !isPrivate(each.second[0]) || !isPrivate(each.second[1]);
  });
  ticking_ = !directories_.empty();
  if (ticking_) later_(kTickTime, [this] { tick(); });
}

}  // namespace trainfs::client
