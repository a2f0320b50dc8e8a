// The storage of a simulated MDS. What was not done when it is killed is lost; its store goes back
// to the last checkpoint, as an MDT's does.
#pragma once

#include <kj/timer.h>

#include <deque>
#include <functional>
#include <map>

#include "lib/cpp/mem_store.h"
#include "lib/cpp/seed.h"
#include "mds/base/condition.h"
#include "mds/replica/log/replica_storage.h"

namespace trainfs::sim {

// What outlives its server.
struct Disk {
  mds::MemStore::Map store;  // as of the last checkpoint
  mds::Vote vote;
  std::map<mds::ReplicaMark, bool> marks;
  uint64_t firstIndex = 1;
  std::deque<mds::LogEntry> log;
};

class DiskStorage final : public mds::ReplicaStorage, private kj::TaskSet::ErrorHandler {
 public:
  // `self`: see upgradeFormat(). All outlive it.
  DiskStorage(Disk& disk, kj::Timer& timer, test::Random& random, const mds::Member& self);

  mds::MemStore& store() override { return store_; }
  mds::Vote vote() override { return disk_.vote; }
  void saveVote(const mds::Vote& vote) override { disk_.vote = vote; }
  bool hasMark(mds::ReplicaMark mark) override { return disk_.marks[mark]; }
  void setMark(mds::ReplicaMark mark, bool isSet) override;
  uint64_t firstIndex() override { return disk_.firstIndex; }
  uint64_t lastIndex() override { return disk_.firstIndex + disk_.log.size() - 1; }
  std::optional<mds::LogEntry> read(uint64_t index) override;
  std::optional<mds::LogEntry> head(uint64_t index) override { return read(index); }
  size_t entryBytesMax() override { return SIZE_MAX; }
  mds::LogPrefix lastCheckpoint() override { return checkpoint_; }
  void keepLogFrom(uint64_t index) override { keptFrom_ = index; }
  mds::Retention retention(uint64_t) override { return {}; }
  mds::LogTerms retainedTerms() override;
  uint64_t firstCachedIndex() override;
  kj::Promise<std::vector<mds::LogEntry>> readRange(uint64_t firstIndex, size_t count,
                                                    size_t bytesMax) override;
  mds::Room room() override { return mds::Room::kPlenty; }
  kj::Promise<void> lookForRoom() override { return kj::READY_NOW; }

  kj::Promise<void> append(uint64_t firstIndex, std::vector<mds::LogEntry> entries) override;
  kj::Promise<void> appendQuietly(uint64_t firstIndex, std::vector<mds::LogEntry> entries) override;
  void reportAppends() override { reported_.notify(); }
  kj::Promise<std::vector<mds::Applied>> apply(uint64_t index, mds::LogEntry entry,
                                               std::vector<mds::Command> commands) override;

 private:
  kj::Promise<void> work();
  void checkpoint();
  void taskFailed(kj::Exception&& exception) override;

  Disk& disk_;
  kj::Timer& timer_;
  test::Random& random_;
  mds::MemStore store_;
  mds::LogPrefix checkpoint_;
  uint64_t keptFrom_ = 0;
  std::deque<std::function<void()>> jobs_;
  mds::Condition more_, reported_;
  kj::TaskSet tasks_;
};

// A store's content, as a Disk has it.
mds::MemStore::Map contentOf(mds::Store& store);

}  // namespace trainfs::sim
