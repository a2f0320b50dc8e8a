#include "mds/replica/raft/replica.h"

#include <kj/debug.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <utility>

#include "mds/replica/raft/election_patience.h"
#include "mds/replica/log/log_record.h"
#include "mds/state/model/command_record.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

using std::chrono::milliseconds;

// Entries that the storage was asked to apply, and has not yet.
constexpr uint64_t kApplyingMax = 256;
// Of the entries of one letter, but for a single one. What is left out follows when the receiver
// has said that it is missing.
constexpr size_t kLetterBytesMax = 8 * kMiB;
// The library keeps the head of each entry until it is told that the log is shorter.
constexpr uint64_t kCompactEvery = 4096;
constexpr kj::Duration kSlowedWritersPause = 5 * kj::MILLISECONDS;
// However slow a copier is. Evictions and changes of chains wait in the same queue as mutations.
constexpr std::chrono::seconds kSlowedWaitMax{3};
constexpr std::chrono::seconds kYieldPause{10};  // commands wait during each attempt
constexpr int kCatchUpRoundsMax = 10;
constexpr kj::Duration kCatchUpPatience = 10 * kj::SECONDS;  // without progress
constexpr uint64_t kNever = UINT64_MAX;                      // is the log that long

bool grows(const Operation& op, const View& view) {
  const Growth growth = growthOf(op);
  if (growth == Growth::kFromLevelScale) return featureLevels(view).level >= kLevelScale;
  return growth == Growth::kGrows;
}

kj::Exception deposed() {
  return KJ_EXCEPTION(DISCONNECTED, "this replica is not the leader of the MDT");
}

}  // namespace

Replica::Replica(ReplicaStorage& storage, ReplicaPeers& peers, kj::Timer& timer,
                 const kj::MonotonicClock& clock, const Options& options)
    : storage_(storage),
      peers_(peers),
      timer_(timer),
      clock_(clock),
      options_(options),
      consensus_({.self = options.self.id,
                  .address = options.self.address,
                  .electionTimeout = options.electionTimeout,
                  .heartbeat = options.heartbeat,
                  .seed = options.seed}),
      catchUp_(storage, consensus_,
               {.now = [this] { return now(); },
                .tailFirst = [this] { return tailFirst_; },
                .send = std::bind_front(&Replica::sendLetter, this),
                .compact = [this] { compact(); }}),
      damage_(storage.store().damage()),
      standing_(storage, consensus_, now(), {options.self.id, options.seed, options.startWait}),
      scrub_(storage, consensus_, timer, options.self.id,
             {.serves = [this] { return isServing(); },
              .applied = [this] { return applied_; },
              .asked = [this] { return asked_; },
              .sendStep = [this](auto& to, auto step) {
                post(to, {.head = idleHead(), .scrubStep = std::move(step)});
              },
              .sendDigest = [this](auto& to, auto digest) {
                post(to, {.head = idleHead(), .scrubDigest = digest});
              }}),
      tasks_(*this) {
  start();
  tasks_.add(announceLog());
  tasks_.add(watchRoom());
  tasks_.add(scrub_.run(options.scrub));
  tasks_.add(watchTime());
  tasks_.add(proposeForever());
}

Replica::~Replica() noexcept(false) = default;

Consensus::Instant Replica::now() const {
  return milliseconds((timer_.now() - kj::origin<kj::TimePoint>()) / kj::MILLISECONDS);
}

Consensus::Instant Replica::preciseNow() const {
  return milliseconds((clock_.now() - kj::origin<kj::TimePoint>()) / kj::MILLISECONDS);
}

void Replica::start() {
  auto snapshot = prefixOf(*storage_.store().snapshot());
  applied_ = asked_ = snapshot.last.index;
  tailFirst_ = storage_.lastIndex() + 1;
  const LogTerms retained = storage_.retainedTerms();
  const uint64_t first = retained.endIndex();
  std::vector<LogEntry> entries;
  for (uint64_t index = first; index < tailFirst_; ++index) {
    auto entry = storage_.head(index);
    if (entry && entry->kind == LogEntry::Kind::kMembers) entry = storage_.read(index);
    REQUIRE_INTACT(entry.has_value(), "cannot read a log entry", index);
    entries.push_back(std::move(*entry));
  }
  handle(consensus_.start(now(), storage_.vote(), snapshot, first, std::move(entries), retained));
}

// ---- what consensus asks for ----

void Replica::handle(Consensus::Effects effects) {
  if (!takesPart()) return;
  if (!appending_.empty()) storage_.reportAppends();
  if (!isDamaged()) damage_.setReplicated(!(isAlone() && consensus_.isLeader()));
  if (effects.voted) storage_.saveVote(consensus_.vote());
  if (effects.install) return noteCopyFrom(effects.installFrom);
  if (!effects.append.empty()) persist(effects.firstIndex, std::move(effects.append));
  if (consensus_.isLeader()) catchUp_.updateRetention();
  for (auto& message : effects.messages) send(message);
  if (effects.roleChanged) noteRole();
  if (isDamaged()) changed_.notify();
  endHandOver();
  applyCommitted();
  if (consensus_.timeoutAt() < awaited_) timeoutSooner_.notify();
}

void Replica::persist(uint64_t firstIndex, std::vector<LogEntry> entries) {
  uint64_t end = firstIndex + entries.size();
  for (auto& earlier : appending_)
    earlier.end = std::min(earlier.end, std::max(earlier.firstIndex, firstIndex));
  appending_.push_back({firstIndex, end});
  if (firstIndex < tailFirst_) tail_.clear(), tailFirst_ = firstIndex;
  tail_.resize(firstIndex - tailFirst_);
  tail_.insert(tail_.end(), entries.begin(), entries.end());
  // A leader commits nothing before a follower has replied, which is a step of its own.
  const bool canWait = consensus_.isLeader() && !isAlone();
  auto durable = canWait ? storage_.appendQuietly(firstIndex, std::move(entries))
                         : storage_.append(firstIndex, std::move(entries));
  tasks_.add(durable.then([this] { persisted(); }));
}

void Replica::persisted() {
  auto done = appending_.front();
  appending_.pop_front();
  if (done.end > done.firstIndex && !isDamaged()) handle(consensus_.persisted(now(), done.end - 1));
}

std::optional<LogEntry> Replica::entryAt(uint64_t index) {
  if (index < tailFirst_) return storage_.read(index);
  return tail_.at(index - tailFirst_);
}

void Replica::send(Consensus::Message& message) {
  if (consensus_.isLeader()) catchUp_.withoutDiskReads(message);
  std::vector<LogEntry> entries;
  for (size_t i = 0, bytes = 0; i < message.entries && bytes < kLetterBytesMax; ++i) {
    auto entry = entryAt(message.firstIndex + i);
    if (!entry) return compact();  // the receiver will get a snapshot
    if (entry->bytes != nullptr) bytes += entry->bytes->size();
    entries.push_back(std::move(*entry));
  }
  if (entries.size() < message.entries)
    message.head = withFewerEntries(message.head, entries.size());
  sendLetter({.id = message.to, .address = message.address}, message.head, std::move(entries));
}

void Replica::sendLetter(const Member& to, std::string head, std::vector<LogEntry> entries) {
  post(to, {.sent = {.at = static_cast<uint64_t>(preciseNow().count())},
            .heard = lastSent_[to.id],
            .head = std::move(head),
            .entries = std::move(entries)});
}

void Replica::post(const Member& to, ReplicaLetter letter) {
  letter.from = options_.self;
  letter.sent.term = term();
  letter.keepFrom = catchUp_.keepFrom();
  letter.standing = standing_.forPeer(now(), to.id);
  peers_.send(to, std::move(letter));
}

void Replica::receive(ReplicaLetter letter) {
  if (!takesPart()) return;
  standing_.notePeer(now(), letter.from.id, letter.standing);
  if (letter.standing)
    scrub_.notePeer(letter.from.id);
  else
    scrub_.noteOlderPeer(letter.from.id);
  if (letter.head == idleHead()) {
    auto leader = consensus_.leader();
    if (!leader || letter.sent.term != term() || isDamaged()) return;
    if (letter.scrubStep && leader->id == letter.from.id) scrub_.receive(*letter.scrubStep);
    if (letter.scrubDigest && isLeader()) scrub_.receive(letter.from.id, *letter.scrubDigest);
    return;
  }
  if (!standing_.admits(now(), letter.from.id, letter.head)) return;
  auto effects = consensus_.receive(now(), letter.from, letter.head, std::move(letter.entries));
  if (!effects) {
    spdlog::warn("ignoring an invalid Raft message from the replica at {}", letter.from.address);
    return;
  }
  if (effects->forked) {
    standing_.noteFork(letter.from);
    return noteRole();
  }
  auto leader = consensus_.leader();
  if (leader && leader->id == letter.from.id && letter.sent.term == term()) {
    lastSent_[letter.from.id] = letter.sent;
    catchUp_.follow(letter.keepFrom);
    // libraft never sends an entry again that was acknowledged.
    if (!standing_.noteLeader(leader->id, letter.standing, letter.head))
      return noteCopyFrom(leader->id);
    standing_.freeVoteIfCaughtUp(now(), applied_, elected_);
  }
  if (consensus_.isLeader()) {
    auto& heard = heard_[letter.from.id];
    if (letter.heard.term == term()) heard = std::max(heard, milliseconds(letter.heard.at));
    heardMore_.notify();
  }
  handle(std::move(*effects));
  if (consensus_.isLeader()) tasks_.add(catchUp_.feed(letter.from.id));
}

// Alone, what is asked for next is committed before it is done: the storage does one after the
// other.
void Replica::applyCommitted() {
  uint64_t last =
      isAlone() && consensus_.isLeader() ? consensus_.lastIndex() : consensus_.committedIndex();
  last = std::min(last, scrub_.applyLimit());
  while (asked_ < last && asked_ < applied_ + kApplyingMax && !isDamaged()) {
    uint64_t index = ++asked_;
    auto entry = entryAt(index);
    if (!entry) damage_.note(fmt::format("entry {} of its log cannot be read", index));
    if (isDamaged()) return;
    KJ_REQUIRE(entry.has_value(), "a committed entry is missing from the log", index);
    std::vector<Command> commands;
    if (auto own = proposed_.find(index); own != proposed_.end())
      commands = std::move(own->second.commands);
    tasks_.add(storage_.apply(index, *entry, std::move(commands))
                   .then([this, index, entry](std::vector<Applied> results) {
                     applied(index, *entry, std::move(results));
                   }));
  }
}

void Replica::applied(uint64_t index, const LogEntry& entry, std::vector<Applied> results) {
  if (isDamaged()) return changed_.notify();
  applied_ = index;
  scrub_.noteApplied();
  while (!tail_.empty() && tailFirst_ <= index) tail_.pop_front(), ++tailFirst_;
  if (auto own = proposed_.extract(index)) {
    auto& answers = own.mapped().answers;
    for (size_t i = 0; i < results.size(); ++i) {
      KJ_IF_MAYBE (failure, results[i].failure) {
        answers[i]->reject(kj::mv(*failure));
      } else {
        answers[i]->fulfill(kj::mv(results[i].outcome));
      }
    }
    proposing_.notify();
  }
  if (auto change = changes_.extract(index)) change.mapped()->fulfill();
  if (entry.kind == LogEntry::Kind::kMembers)
    handle(consensus_.membersApplied(now(), index, decodeMembers(*entry.bytes)));
  if (index % kCompactEvery == 0) compact();
  noteRole();
  applyCommitted();
}

void Replica::noteRole() {
  bool leads = isLeader();
  if (!leads) rejectAll();
  if (leads && servesFrom_ == 0) {
    bool begins = !isLastOwn();
    servesFrom_ = std::max<uint64_t>(consensus_.lastIndex() + begins, 1);
    heard_.clear();
    reliedFrom_ = 0;
    // An earlier leader may have entries that nobody else has. As long as no later one is committed
    // it may lead again, and then they count: what this one said of changes that it did not find
    // would turn out wrong.
    if (begins) addBarrier();
  }
  if (!leads) servesFrom_ = 0;
  bool elected = leads && applied_ >= servesFrom_;
  serving_ = serving_ && elected;
  const bool wasElected = std::exchange(elected_, elected);
  if (takesPart()) standing_.freeVoteIfCaughtUp(now(), applied_, elected_);
  if (wasElected == elected) return;
  changed_.notify();
  heardMore_.notify();
}

// Or there is nobody who could have more.
bool Replica::isLastOwn() {
  if (isAlone()) return true;
  auto last = entryAt(consensus_.lastIndex());
  return last && last->term == term();
}

// The library does so by itself only where a new leader does not know whether all is committed.
void Replica::addBarrier() {
  auto effects = consensus_.submit(now(), LogEntry::Kind::kBarrier, nullptr);
  KJ_REQUIRE(effects.has_value(), "the leader cannot append its own barrier entry");
  handle(std::move(*effects));
}

void Replica::noteCopyFrom(ReplicaId replica) {
  for (auto& member : consensus_.members())
    if (member.id == replica) copyFrom_ = member;
  if (!copyFrom_) copyFrom_ = consensus_.leader();
  changed_.notify();
}

// Entries whose place in the log was used again are in the last checkpoint.
void Replica::compact() {
  const uint64_t firstIndex = storage_.firstIndex();  // a later checkpoint covers it too
  auto snapshot = storage_.lastCheckpoint();
  if (snapshot.last.index <= consensus_.committedIndex())
    handle(consensus_.compacted(now(), snapshot, firstIndex));
}

// Most steps put the timeout off, which is seen when the earlier one is over.
kj::Promise<void> Replica::watchTime() {
  ElectionPatience patience(options_.electionTimeout, options_.electionFactorMax);
  while (takesPart()) {
    awaited_ = consensus_.timeoutAt();
    if (awaited_ <= now()) {
      handle(consensus_.timeout(now()));
      continue;
    }
    auto wait = timer_.afterDelay((awaited_ - now()).count() * kj::MILLISECONDS);
    co_await wait.exclusiveJoin(timeoutSooner_.wait());
    consensus_.setElectionTimeout(patience.noteTimer(now(), now() - awaited_));
  }
}

// ---- storage that is damaged, incomplete or full ----

// Otherwise the replicas would learn of each other only from their requests for votes.
kj::Promise<void> Replica::announceLog() {
  while (!standing_.hasFreeVote(now())) {
    co_await timer_.afterDelay(options_.electionTimeout.count() * 3 / 4 * kj::MILLISECONDS);
    if (leader() || !takesPart()) continue;
    for (auto& member : members())
      if (member.id != options_.self.id) post(member, {.head = idleHead()});
  }
}

void Replica::yieldIfFull() {
  if (!isLeader() || storage_.room() == Room::kPlenty || now() < mayYieldAt_) return;
  if (!standing_.isFitToLead(successor(0)) || !handOver(0)) return;
  mayYieldAt_ = now() + kYieldPause;
  spdlog::warn("asking another replica to lead, because this one's store is full");
}

// An idle replica must notice free space too, and a full one may be unable to begin serving.
kj::Promise<void> Replica::watchRoom() {
  for (bool isLooking = false;;) {
    co_await timer_.afterDelay(2 * kj::SECONDS);
    yieldIfFull();
    if (storage_.room() != Room::kPlenty && !std::exchange(isLooking, true))
      tasks_.add(storage_.lookForRoom().then([&isLooking] { isLooking = false; }));
  }
}

ReplicaCondition Replica::condition() const {
  return standing_.condition(isLeader() && scrub_.isUndecided());
}

// ---- what the leader is asked ----

kj::Promise<Outcome> Replica::append(Command command) {
  if (!isServing()) return deposed();
  auto bytes = encodeCommand(command);
  if (bytes.size() > kCommandBytesMax)
    return KJ_EXCEPTION(FAILED, "the command is too large for the log", bytes.size());
  if (waiting_.size() >= kLogWaitingMax || waitingBytes_ + bytes.size() > kLogWaitingBytesMax)
    return KJ_EXCEPTION(OVERLOADED, "too many commands are queued for the log", waiting_.size(),
                        waitingBytes_);
  auto answer = kj::newPromiseAndFulfiller<Outcome>();
  waitingBytes_ += bytes.size();
  waiting_.push_back({std::move(command), std::move(bytes), kj::mv(answer.fulfiller), now()});
  proposing_.notify();
  return kj::mv(answer.promise);
}

// Whatever waits while one entry is made durable is the next. Alone, the next is handed over before
// that, so that the storage never waits for this loop. Who has asked another one to lead takes
// nothing: it will be deposed and refuse all that waits, or go on when the time for that is over.
bool Replica::mayPropose() const {
  size_t underWayMax = isAlone() ? 2 : 1;
  return !waiting_.empty() && proposed_.size() < underWayMax && !consensus_.isTransferring() &&
         !isDamaged();
}

size_t Replica::overdueBytes() const {
  const auto overdueSince = now() - kSlowedWaitMax;
  size_t bytes = 0;
  for (size_t i = 0; i < std::min(waiting_.size(), kLogBatchMax); ++i) {
    if (waiting_[i].since > overdueSince) break;
    bytes += waiting_[i].bytes.size() + sizeof(uint32_t);  // see packCommands()
  }
  return bytes;
}

kj::Promise<void> Replica::proposeForever() {
  for (;;) {
    while (!mayPropose()) co_await proposing_.wait();
    if (storage_.room() != Room::kPlenty) {
      co_await storage_.lookForRoom();
      yieldIfFull();
      if (!mayPropose()) continue;
    }
    const size_t allowedBytes = std::max(catchUp_.allowedBytes(), overdueBytes());
    if (allowedBytes == 0) {
      co_await timer_.afterDelay(kSlowedWritersPause);
      continue;
    }
    auto batch = takeBatch(allowedBytes);
    refuseWhatGrows(batch);
    if (!batch.empty()) propose(std::move(batch));
  }
}

std::vector<Replica::Waiting> Replica::takeBatch(size_t allowedBytes) {
  std::vector<Waiting> batch;
  size_t most = storage_.room() == Room::kPlenty ? kLogBatchMax : kLogReserveBatchMax;
  size_t bytesMax = std::min({kLogBatchBytesMax, storage_.entryBytesMax(), allowedBytes});
  for (size_t bytes = 0; !waiting_.empty() && batch.size() < most;) {
    size_t next = waiting_.front().bytes.size();
    bytes += next + sizeof(uint32_t);  // see packCommands()
    if (bytes > bytesMax && !batch.empty()) break;
    waitingBytes_ -= next;
    batch.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
  }
  return batch;
}

// Before anything is logged: what is in the log must be applied. A request that is sent again gets
// the outcome that it had.
void Replica::refuseWhatGrows(std::vector<Waiting>& batch) {
  auto room = storage_.room();
  if (room == Room::kPlenty) return;
  auto view = storage_.store().snapshot();
  std::erase_if(batch, [&](Waiting& one) {
    bool mayGrow = grows(one.command.op, *view);
    if ((room == Room::kReserve && !mayGrow) || isRepeated(one.command, *view)) return false;
    // The callers of a batch have had their replies, so it must not fail.
    bool isBatch = std::holds_alternative<BatchOp>(one.command.op);
    if ((one.command.slot == kNoSlot && !mayGrow) || isBatch)  // for the peer to send again
      one.answer->reject(KJ_EXCEPTION(OVERLOADED, "the metadata store is full"));
    else
      one.answer->fulfill(Outcome{.error = ENOSPC});
    return true;
  });
}

void Replica::propose(std::vector<Waiting> batch) {
  std::vector<std::string_view> bytes;
  for (auto& one : batch) bytes.push_back(one.bytes);
  auto packed = std::make_shared<std::string>(packCommands(bytes));
  catchUp_.logged(logRecordBytes(1, packed->size()));
  auto effects = consensus_.submit(now(), LogEntry::Kind::kCommands, std::move(packed));
  if (!effects) {
    for (auto& one : batch) one.answer->reject(deposed());
    return;
  }
  ++entries_;
  auto& own = proposed_[consensus_.lastIndex()];
  for (auto& one : batch) {
    own.answers.push_back(kj::mv(one.answer));
    own.commands.push_back(std::move(one.command));
  }
  handle(std::move(*effects));
}

void Replica::rejectAll() {
  for (auto& one : std::exchange(waiting_, {})) one.answer->reject(deposed());
  waitingBytes_ = 0;
  for (auto& [index, batch] : std::exchange(proposed_, {}))
    for (auto& answer : batch.answers) answer->reject(deposed());
  for (auto& [index, change] : std::exchange(changes_, {})) change->reject(deposed());
}

// ---- who the replicas are ----

kj::Promise<void> Replica::changeMembers(Members members) {
  if (!serving_) return deposed();
  auto effects = consensus_.submit(now(), LogEntry::Kind::kMembers,
                                   std::make_shared<std::string>(encodeMembers(members)));
  if (!effects) return KJ_EXCEPTION(FAILED, "another membership change of this MDT is in progress");
  auto done = kj::newPromiseAndFulfiller<void>();
  changes_[consensus_.lastIndex()] = kj::mv(done.fulfiller);
  handle(std::move(*effects));
  return kj::mv(done.promise);
}

// Rounds as in Raft (section 4.2.1): what came in while it got the rest is the next.
kj::Promise<bool> Replica::caughtUp(ReplicaId replica) {
  for (int round = 0; round < kCatchUpRoundsMax; ++round) {
    uint64_t end = consensus_.lastIndex(), there = 0;
    auto begin = timer_.now(), lastProgress = begin;
    while (serving_ && (there = consensus_.matchIndex(replica)) < end) {
      co_await heardMore_.wait().exclusiveJoin(timer_.afterDelay(kCatchUpPatience));
      if (consensus_.matchIndex(replica) > there) lastProgress = timer_.now();
      if (timer_.now() - lastProgress >= kCatchUpPatience) co_return false;
    }
    if (!serving_) kj::throwFatalException(deposed());
    auto timeout = options_.electionTimeout.count() * kj::MILLISECONDS;
    if (timer_.now() - begin < timeout) co_return true;
  }
  co_return false;
}

bool Replica::hears(const Members& members) const {
  auto lately = preciseNow() - 2 * options_.electionTimeout;
  std::vector<ReplicaId> voters;
  for (auto& member : members)
    if (member.role == Member::Role::kVoter) voters.push_back(member.id);
  return heardSince(voters) >= lately;
}

ReplicaId Replica::successor(ReplicaId wanted) const {
  auto rank = [&](ReplicaId id) {
    return std::pair(standing_.isFitToLead(id), consensus_.matchIndex(id));
  };
  ReplicaId best = 0;
  for (auto& member : members()) {
    bool may = member.role == Member::Role::kVoter && member.id != options_.self.id &&
               (wanted == 0 || member.id == wanted);
    if (!may || !hears({member})) continue;
    if (best == 0 || rank(member.id) > rank(best)) best = member.id;
  }
  return best;
}

bool Replica::handOver(ReplicaId to) {
  ReplicaId next = successor(to);
  if (next == 0) return false;
  auto effects = consensus_.transfer(now(), next);
  if (!effects) return false;
  reliedFrom_ = kNever;
  handle(std::move(*effects));
  return true;
}

// Who was asked may come back to it at any later time, and may then win over who has a leader. But
// only who has nothing that is newer than the question listens to that (Consensus::isOverdue). So
// after one more entry this one leads as before.
void Replica::endHandOver() {
  if (reliedFrom_ != kNever || !consensus_.isLeader() || consensus_.isTransferring()) return;
  reliedFrom_ = consensus_.lastIndex() + 1;
  addBarrier();
  proposing_.notify();
}

// ---- whether it still leads ----

bool Replica::isAlone() const {
  return consensus_.voters() == 1;
}

Consensus::Instant Replica::heardSince(const std::vector<ReplicaId>& voters, uint64_t index) const {
  std::vector<Consensus::Instant> heard;
  heard.reserve(voters.size());
  for (auto id : voters) {
    auto found = heard_.find(id);
    bool counts = found != heard_.end() && consensus_.matchIndex(id) >= index;
    heard.push_back(id == options_.self.id ? preciseNow()
                    : counts               ? found->second
                                           : Consensus::Instant(0));
  }
  std::sort(heard.rbegin(), heard.rend());
  return heard.empty() ? Consensus::Instant(0) : heard[heard.size() / 2];
}

// Who has heard of this leader votes for no other until an election's time is over. A quarter of it
// is for clocks that go at another pace. Who has asked another one to lead may be replaced at once.
bool Replica::isConfirmed() const {
  if (!isServing() || isAlone()) return isServing();
  auto asked = preciseNow();
  return heardSince(consensus_.voterIds(), reliedFrom_) + options_.electionTimeout * 3 / 4 > asked;
}

kj::Promise<void> Replica::confirm() {
  auto asked = preciseNow();
  bool sure = isConfirmed();
  while (isServing() && !sure) {
    co_await heardMore_.wait();
    sure = heardSince(consensus_.voterIds()) > asked;
  }
  if (!isServing()) kj::throwFatalException(deposed());
}

void Replica::taskFailed(kj::Exception&& exception) {
  if (isDamaged()) return changed_.notify();
  spdlog::critical("fatal error in the replica, stopping: {}", words(exception));
  std::abort();
}

}  // namespace trainfs::mds
