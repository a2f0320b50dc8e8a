// The thread that writes an MDT: what the event loop wants done with the journal and its store, one
// after the other. A second thread reads old log entries. Made, called and destroyed on one event
// loop.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>

#include "mds/base/statistics.h"
#include "mds/replica/log/journal.h"
#include "mds/replica/log/replica_storage.h"

namespace trainfs::mds {

class JournalWriter final : public ReplicaStorage {
 public:
  // `timers`: outlive it; null: nobody counts.
  explicit JournalWriter(Journal& journal, StorageTimers* timers = nullptr);
  // What was asked for is still done; its promises are dropped.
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
  kj::Promise<std::vector<Applied>> apply(uint64_t index, LogEntry entry,
                                          std::vector<Command> commands) override;
  Room room() override { return room_; }
  kj::Promise<void> lookForRoom() override;

 private:
  struct Job {
    std::function<void()> act;     // the writer's
    std::function<void()> answer;  // the event loop's, then
  };
  void add(Job job);
  kj::Promise<void> perform(std::function<void()> act);  // resolves when that is done
  void write();
  void readForever();
  void ring();
  void look();
  std::vector<Applied> applyWhenThereIsRoom(uint64_t index, const LogEntry& entry,
                                            const std::vector<Command>& commands);
  kj::Promise<void> answerForever();

  Journal& journal_;
  StorageTimers* const timers_;
  std::atomic<Room> room_ = Room::kPlenty;

  std::mutex mutex_;              // over what follows, to bell_
  std::condition_variable wake_;  // of the writer
  std::condition_variable wakeReader_;
  std::deque<Job> queued_, done_;
  std::deque<Job> reads_;  // at most one for each replica, and one for the scrub
  bool stopping_ = false;
  // Rung by the writer when done_ stops being empty: one hop between threads for what is done
  // together.
  kj::Maybe<kj::Own<kj::CrossThreadPromiseFulfiller<void>>> bell_;

  kj::Promise<void> answering_;
  std::thread writer_, reader_;
};

}  // namespace trainfs::mds
