#include "mds/replica/log/journal_writer.h"

#include <kj/debug.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <utility>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// A full disk is asked again after this.
constexpr auto kRoomPause = std::chrono::seconds(1);
// The event loop applies entries up to this size. For them, two hand-overs cost more than the work.
// A busy MDS has larger entries, and so still uses both threads.
constexpr size_t kChangesOnLoopMax = 6, kEntryBytesOnLoopMax = 2 * kKiB;

size_t changesIn(const std::vector<Command>& commands) {
  size_t changes = 0;
  for (const auto& command : commands) {
    const auto* batch = std::get_if<BatchOp>(&command.op);
    changes += batch != nullptr ? batch->changes.size() : 1;
  }
  return changes;
}

}  // namespace

JournalWriter::JournalWriter(Journal& journal, kj::UnixEventPort& port, StorageTimers* timers)
    : journal_(journal), timers_(timers), bell_(port), answering_(nullptr) {
  answering_ = answerForever().eagerlyEvaluate([](kj::Exception&& e) {
    spdlog::critical("cannot deliver the results of log writes, stopping: {}", words(e));
    std::abort();
  });
  writer_ = std::thread([this] { write(); });
  reader_ = std::thread([this] { readForever(); });
}

JournalWriter::~JournalWriter() noexcept(false) {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_one();
  wakeReader_.notify_one();
  writer_.join();
  reader_.join();
}

// ---- event loop ----

void JournalWriter::add(Job job) {
  job.number = ++added_;
  {
    std::lock_guard lock(mutex_);
    queued_.push_back(std::move(job));
  }
  wake_.notify_one();
}

void JournalWriter::answer(Job& job) {
  answered_ = std::max(answered_, job.number);
  job.answer();
}

kj::Promise<void> JournalWriter::answerForever() {
  for (;;) {
    std::deque<Job> done;
    {
      std::lock_guard lock(mutex_);
      done.swap(done_);
      isRung_ = false;
    }
    for (auto& job : done) answer(job);
    co_await bell_.wait();
  }
}

kj::Promise<void> JournalWriter::perform(std::function<void()> act, bool isQuiet) {
  auto pair = kj::newPromiseAndFulfiller<void>();
  auto fulfiller = std::make_shared<kj::Own<kj::PromiseFulfiller<void>>>(kj::mv(pair.fulfiller));
  add({std::move(act), [fulfiller] { (*fulfiller)->fulfill(); }, isQuiet});
  return kj::mv(pair.promise);
}

std::function<void()> JournalWriter::appending(uint64_t firstIndex, std::vector<LogEntry> entries) {
  return [this, firstIndex, entries = std::move(entries)] {
    auto begun = std::chrono::steady_clock::now();
    journal_.append(firstIndex, entries);
    if (timers_ != nullptr) timers_->log.add(std::chrono::steady_clock::now() - begun, false);
  };
}

kj::Promise<void> JournalWriter::append(uint64_t firstIndex, std::vector<LogEntry> entries) {
  return perform(appending(firstIndex, std::move(entries)));
}

kj::Promise<void> JournalWriter::appendQuietly(uint64_t firstIndex, std::vector<LogEntry> entries) {
  return perform(appending(firstIndex, std::move(entries)), true);
}

// Other jobs are left to answerForever(). Answered from here, the results of an entry could
// overtake those of the one before, whose promise has resolved but not yet run.
void JournalWriter::reportAppends() {
  std::lock_guard lock(mutex_);
  reportedUpTo_ = added_;
  for (; !done_.empty() && done_.front().isQuiet; done_.pop_front()) answer(done_.front());
}

// With an idle writer, the entry is in the log and the earlier ones are applied.
std::optional<std::vector<Applied>> JournalWriter::tryApplyOnLoop(
    uint64_t index, const LogEntry& entry, const std::vector<Command>& commands) {
  if (answered_ != added_ || commands.empty() || changesIn(commands) > kChangesOnLoopMax ||
      entry.bytes->size() > kEntryBytesOnLoopMax || journal_.store().damage().isFound() ||
      needsCheckpoint(commands))
    return std::nullopt;
  const auto begun = std::chrono::steady_clock::now();
  auto results = tryApplyShort(journal_.store(), commands, {index, entry.term});
  if (results && timers_ != nullptr)
    timers_->store.add(std::chrono::steady_clock::now() - begun, false);
  return results;
}

kj::Promise<std::vector<Applied>> JournalWriter::apply(uint64_t index, LogEntry entry,
                                                       std::vector<Command> commands) {
  if (auto results = tryApplyOnLoop(index, entry, commands)) return *std::move(results);
  struct Work {
    LogEntry entry;
    std::vector<Command> commands;
    std::vector<Applied> results;
    kj::Own<kj::PromiseFulfiller<std::vector<Applied>>> fulfiller;
  };
  auto pair = kj::newPromiseAndFulfiller<std::vector<Applied>>();
  auto work = std::make_shared<Work>(
      Work{std::move(entry), std::move(commands), {}, kj::mv(pair.fulfiller)});
  add({[this, index, work] {
         work->results = applyWhenThereIsRoom(index, work->entry, work->commands);
       },
       [work] { work->fulfiller->fulfill(kj::mv(work->results)); }});
  return kj::mv(pair.promise);
}

kj::Promise<void> JournalWriter::lookForRoom() {
  return perform([this] { look(); });
}

kj::Promise<std::vector<LogEntry>> JournalWriter::readRange(uint64_t firstIndex, size_t count,
                                                            size_t bytesMax) {
  auto entries = std::make_shared<std::vector<LogEntry>>();
  auto read = [this, entries, firstIndex, count, bytesMax] {
    *entries = journal_.log().readRange(firstIndex, count, bytesMax);
  };
  return readInBackground(read).then([entries] { return std::move(*entries); });
}

kj::Promise<void> JournalWriter::readInBackground(std::function<void()> read) {
  auto pair = kj::newPromiseAndFulfiller<void>();
  auto fulfiller = std::make_shared<kj::Own<kj::PromiseFulfiller<void>>>(kj::mv(pair.fulfiller));
  std::lock_guard lock(mutex_);
  reads_.push_back({std::move(read), [fulfiller] { (*fulfiller)->fulfill(); }});
  wakeReader_.notify_one();
  return kj::mv(pair.promise);
}

// ---- reader thread ----

void JournalWriter::readForever() {
  for (std::unique_lock lock(mutex_);;) {
    wakeReader_.wait(lock, [this] { return stopping_ || !reads_.empty(); });
    if (stopping_) return;
    Job job = std::move(reads_.front());
    reads_.pop_front();
    lock.unlock();
    job.act();
    lock.lock();
    done_.push_back(std::move(job));
    ring(lock);
    lock.lock();
  }
}

// Unlocks first, because the woken loop may run in place of this thread.
void JournalWriter::ring(std::unique_lock<std::mutex>& lock) {
  const bool wasRung = std::exchange(isRung_, true);
  lock.unlock();
  if (!wasRung) bell_.ring();
}

// ---- writer thread ----

void JournalWriter::write() {
  for (;;) {
    Job job;
    {
      std::unique_lock lock(mutex_);
      wake_.wait(lock, [this] { return stopping_ || !queued_.empty(); });
      if (queued_.empty()) return;
      job = std::move(queued_.front());
      queued_.pop_front();
    }
    const auto& damage = journal_.store().damage();
    kj::Maybe<kj::Exception> failure;
    if (!damage.stopsReplica()) failure = kj::runCatchingExceptions([&] { job.act(); });
    if (damage.stopsReplica()) failure = nullptr;
    KJ_IF_MAYBE (exception, failure) {
      // What is on disk is unknown: answering either way could be wrong. A restart finds out.
      spdlog::critical("cannot commit to the metadata store, stopping: {}", words(*exception));
      std::abort();
    }
    std::unique_lock lock(mutex_);
    done_.push_back(std::move(job));
    // What belongs together is answered together: the bell waits for the last one.
    if (!queued_.empty() && done_.size() < 2) continue;
    const auto isAwaited = [&](const Job& one) {
      return !one.isQuiet || one.number <= reportedUpTo_;
    };
    if (std::ranges::any_of(done_, isAwaited)) ring(lock);
  }
}

void JournalWriter::look() {
  journal_.retainedLog().yieldSpace();
  auto room = journal_.store().makeRoom();
  if (room != Room::kPlenty) {
    // What was freed since the last checkpoint can be used only after the next. A full store is
    // slow.
    journal_.checkpoint();
    room = journal_.store().makeRoom();
  }
  if (room == room_.exchange(room)) return;
  if (room == Room::kPlenty)
    spdlog::warn("the metadata store has free space again");
  else
    spdlog::error("the metadata store is full: {}; its disk is full, or it has reached its map "
                  "size (map-size, ulimit -v)",
                  room == Room::kReserve ? "only operations that free space are accepted"
                                         : "its reserve is also exhausted");
}

// What was committed and does not fit waits until it does: the reserve was taken by others. If the
// server is stopped meanwhile, its next start applies it and the entries behind it.
std::vector<Applied> JournalWriter::applyWhenThereIsRoom(uint64_t index, const LogEntry& entry,
                                                         const std::vector<Command>& commands) {
  if (hasStoppedApplying_) return {};
  std::vector<const Command*> all;
  for (auto& command : commands) all.push_back(&command);
  std::vector<Applied> results;
  bool checkpoints = needsCheckpoint(commands);
  auto begun = std::chrono::steady_clock::now();
  for (;; begun = std::chrono::steady_clock::now()) {
    try {
      if (all.empty())
        checkpoints = applyEntry(journal_.store(), entry, index);
      else
        results = applyBatch(journal_.store(), all, {index, entry.term});
      break;  // whatever fails from here on must not apply it again
    } catch (kj::Exception& e) {
      if (e.getType() != kj::Exception::Type::OVERLOADED) throw;
      spdlog::warn("commands are waiting for free space: {}", words(e));
    }
    if (!awaitRoom()) return {};
  }
  // A replay would stop at a command that has failed on a damaged page.
  const auto& damage = journal_.store().damage();
  auto failed = [](const Applied& one) { return one.failure != nullptr; };
  if (checkpoints || (damage.isFound() && std::ranges::any_of(results, failed)))
    journal_.checkpoint();
  // A checkpoint leaves out what finds no room.
  while (checkpoints && entry.kind == LogEntry::Kind::kCommands && !damage.stopsReplica() &&
         journal_.lastCheckpoint().last.index < index) {
    spdlog::warn("a change of the authorities is waiting for free space in the metadata store");
    if (!awaitRoom()) return {};
  }
  look();  // before the next is logged
  if (timers_ != nullptr) timers_->store.add(std::chrono::steady_clock::now() - begun, false);
  return results;
}

// Returns false if the server is stopping. Nothing may be applied after that, even if room appears:
// the store's position would pass the entry that has waited.
bool JournalWriter::awaitRoom() {
  journal_.checkpoint();  // what was freed since the last one can be used then
  look();
  std::unique_lock lock(mutex_);
  hasStoppedApplying_ = wake_.wait_for(lock, kRoomPause, [this] { return stopping_; });
  return !hasStoppedApplying_;
}

}  // namespace trainfs::mds
