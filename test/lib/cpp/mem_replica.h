// What a replica needs, in memory: a log and a store that have everything done at once, or when the
// test lets them, and no others to talk to.
#pragma once

#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "mds/replica/log/batch.h"
#include "mds/replica/raft/replica.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"

namespace trainfs::mds {

class NoPeers final : public ReplicaPeers {
 public:
  void send(const Member&, ReplicaLetter) override {}
};

inline const Member kOnlyReplica{.id = 1, .address = "mds1:7171"};

class MemReplicaStorage final : public ReplicaStorage {
 public:
  explicit MemReplicaStorage(Store& store) : store_(store) {
    upgradeFormat(store_, kOnlyReplica);
    checkpoint_ = prefixOf(*store_.snapshot());
    firstIndex_ = checkpoint_.last.index + 1;
    vote_.term = checkpoint_.last.term;
  }

  // While it is closed, nothing is durable or applied but so many steps: an entry takes two.
  void close(uint64_t steps = 0) {
    steps_ = steps;
    for (; steps_ > 0 && !waiting_.empty(); --steps_) {
      waiting_.front()->fulfill();
      waiting_.pop_front();
    }
  }
  void open() { close(kAllSteps); }
  bool isOpen() const { return steps_ > kAllSteps / 2; }

  Store& store() override { return store_; }
  Vote vote() override { return vote_; }
  void saveVote(const Vote& vote) override { vote_ = vote; }
  bool hasMark(ReplicaMark mark) override { return marks[mark]; }
  void setMark(ReplicaMark mark, bool isSet) override { marks[mark] = isSet; }
  std::map<ReplicaMark, bool> marks;
  uint64_t firstIndex() override { return firstIndex_; }
  uint64_t lastIndex() override { return firstIndex_ + log_.size() - 1; }
  std::optional<LogEntry> read(uint64_t index) override {
    if (index < firstIndex_ || index > lastIndex()) return std::nullopt;
    return log_[index - firstIndex_];
  }
  std::optional<LogEntry> head(uint64_t index) override { return read(index); }
  size_t entryBytesMax() override { return SIZE_MAX; }
  LogPrefix lastCheckpoint() override { return checkpoint_; }
  void keepLogFrom(uint64_t index) override { keptFrom = index; }
  Retention retention(uint64_t) override { return reportedRetention; }
  LogTerms retainedTerms() override { return {.firstIndex = firstIndex_}; }
  uint64_t firstCachedIndex() override { return cachesLog ? firstIndex_ : lastIndex() + 1; }
  kj::Promise<std::vector<LogEntry>> readRange(uint64_t first, size_t count, size_t) override {
    std::vector<LogEntry> entries;
    while (entries.size() < count) {
      auto entry = read(first + entries.size());
      if (!entry) break;
      entries.push_back(*entry);
    }
    rangeEntriesRead += entries.size();
    return entries;
  }
  uint64_t keptFrom = UINT64_MAX, rangeEntriesRead = 0;
  Retention reportedRetention;
  bool cachesLog = true;

  Room room() override { return room_; }
  kj::Promise<void> lookForRoom() override { return kj::READY_NOW; }
  void setRoom(Room room) { room_ = room; }
  // As after a checkpoint, when all that is behind it was used again.
  void cut() {
    checkpoint_ = prefixOf(*store_.snapshot());
    for (; firstIndex_ <= checkpoint_.last.index; ++firstIndex_) log_.pop_front();
  }

  kj::Promise<void> append(uint64_t firstIndex, std::vector<LogEntry> entries) override {
    co_await opened();
    log_.resize(firstIndex - firstIndex_);
    log_.insert(log_.end(), entries.begin(), entries.end());
  }
  kj::Promise<std::vector<Applied>> apply(uint64_t index, LogEntry entry,
                                          std::vector<Command> commands) override {
    co_await opened();
    if (commands.empty()) {
      applyEntry(store_, entry, index);
      co_return std::vector<Applied>();
    }
    std::vector<const Command*> all;
    for (auto& command : commands) all.push_back(&command);
    co_return applyBatch(store_, all, {index, entry.term});
  }

 private:
  kj::Promise<void> opened() {
    if (steps_ > 0) return --steps_, kj::READY_NOW;
    auto pair = kj::newPromiseAndFulfiller<void>();
    waiting_.push_back(kj::mv(pair.fulfiller));
    return kj::mv(pair.promise);
  }

  Store& store_;
  Vote vote_;
  LogPrefix checkpoint_;
  uint64_t firstIndex_ = 1;
  std::deque<LogEntry> log_;
  Room room_ = Room::kPlenty;
  static constexpr uint64_t kAllSteps = UINT64_MAX;
  uint64_t steps_ = kAllSteps;
  std::deque<kj::Own<kj::PromiseFulfiller<void>>> waiting_;
};

}  // namespace trainfs::mds
