// The thread that writes an MDT: what the event loop wants done with the journal and its store, one
// after the other. While it is idle, the loop applies short entries itself. A second thread reads
// old log entries. Made, called and destroyed on one event loop.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>

#include "mds/base/doorbell.h"
#include "mds/base/statistics.h"
#include "mds/replica/log/journal.h"
#include "mds/replica/log/replica_storage.h"

namespace trainfs::mds {

class JournalWriter final : public ReplicaStorage {
 public:
  // `timers`: outlive it; null: nobody counts.
  JournalWriter(Journal& journal, kj::UnixEventPort& port, StorageTimers* timers = nullptr);
  // What was asked for is still done, unless it waits for room; its promises are dropped.
  ~JournalWriter() noexcept(false) override;

  Store& store() override { return journal_.store(); }
  Vote vote() override { return journal_.vote(); }
  void saveVote(const Vote& vote) override { journal_.saveVote(vote); }
  bool hasMark(ReplicaMark mark) override { return hasReplicaMark(journal_.directory(), mark); }
  void setMark(ReplicaMark mark, bool isSet) override {
    setReplicaMark(journal_.directory(), mark, isSet);
  }
  uint64_t firstIndex() override { return journal_.log().firstIndex(); }
  uint64_t lastIndex() override { return journal_.log().lastIndex(); }
  std::optional<LogEntry> read(uint64_t index) override { return journal_.log().read(index); }
  std::optional<LogEntry> head(uint64_t index) override { return journal_.log().head(index); }
  size_t entryBytesMax() override { return journal_.log().entryBytesMax(); }
  LogPrefix lastCheckpoint() override { return journal_.lastCheckpoint(); }
  void keepLogFrom(uint64_t index) override { journal_.retainedLog().keepFrom(index); }
  Retention retention(uint64_t from) override { return journal_.retainedLog().retention(from); }
  LogTerms retainedTerms() override { return journal_.log().retainedTerms(); }
  uint64_t firstCachedIndex() override { return journal_.log().firstCachedIndex(); }
  kj::Promise<std::vector<LogEntry>> readRange(uint64_t firstIndex, size_t count,
                                               size_t bytesMax) override;
  kj::Promise<void> readInBackground(std::function<void()> read) override;

  kj::Promise<void> append(uint64_t firstIndex, std::vector<LogEntry> entries) override;
  kj::Promise<void> appendQuietly(uint64_t firstIndex, std::vector<LogEntry> entries) override;
  void reportAppends() override;
  kj::Promise<std::vector<Applied>> apply(uint64_t index, LogEntry entry,
                                          std::vector<Command> commands) override;
  Room room() override { return room_; }
  kj::Promise<void> lookForRoom() override;
  StoreFill storeFill() override {
    StoreFill fill = journal_.fill();
    fill.isFull = room_ != Room::kPlenty;
    return fill;
  }

 private:
  struct Job {
    std::function<void()> act;     // the writer's
    std::function<void()> answer;  // the event loop's, then
    bool isQuiet = false;          // see appendQuietly()
    uint64_t number = 0;           // among the writer's jobs, from 1 on; 0: a read
  };
  void add(Job job);
  void answer(Job& job);
  // Resolves when that is done.
  kj::Promise<void> perform(std::function<void()> act, bool isQuiet = false);
  std::function<void()> appending(uint64_t firstIndex, std::vector<LogEntry> entries);
  std::optional<std::vector<Applied>> tryApplyOnLoop(uint64_t index, const LogEntry& entry,
                                                     const std::vector<Command>& commands);
  void write();
  void readForever();
  void ring(std::unique_lock<std::mutex>& lock);
  bool awaitRoom();
  void look();
  std::vector<Applied> applyWhenThereIsRoom(uint64_t index, const LogEntry& entry,
                                            const std::vector<Command>& commands);
  kj::Promise<void> answerForever();

  Journal& journal_;
  StorageTimers* const timers_;
  std::atomic<Room> room_ = Room::kPlenty;
  uint64_t added_ = 0, answered_ = 0;  // the numbers of the last such jobs; the event loop's
  bool hasStoppedApplying_ = false;    // the writer's; see awaitRoom()

  std::mutex mutex_;              // over what follows, to isRung_
  std::condition_variable wake_;  // of the writer
  std::condition_variable wakeReader_;
  std::deque<Job> queued_, done_;
  std::deque<Job> reads_;  // at most one for each replica, and one for the scrub
  bool stopping_ = false;
  uint64_t reportedUpTo_ = 0;  // jobs up to this number are no longer quiet
  bool isRung_ = false;        // one hop between threads for what is done together

  Doorbell bell_;
  kj::Promise<void> answering_;
  std::thread writer_, reader_;
};

}  // namespace trainfs::mds
