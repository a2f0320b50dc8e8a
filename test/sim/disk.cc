#include "sim/disk.h"

#include <kj/debug.h>

#include <cstdlib>
#include <memory>
#include <utility>

#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"

namespace trainfs::sim {
namespace {

constexpr uint64_t kCheckpointEvery = 50;  // entries
constexpr uint64_t kTrailingMax = 60;      // entries that stay in the log behind it
constexpr uint64_t kRetainedMax = 300;     // the same, while other replicas need them
constexpr uint64_t kCachedEntries = 8;

}  // namespace

mds::MemStore::Map contentOf(mds::Store& store) {
  mds::MemStore::Map content;
  store.snapshot()->scan("", "", [&](std::string_view key, std::string_view value) {
    content.emplace_hint(content.end(), key, value);
    return true;
  });
  return content;
}

DiskStorage::DiskStorage(Disk& disk, kj::Timer& timer, test::Random& random,
                         const mds::Member& self)
    : disk_(disk), timer_(timer), random_(random), tasks_(*this) {
  auto txn = store_.begin();
  for (auto& [key, value] : disk_.store) txn->put(key, value);
  txn->commit();
  txn = nullptr;
  mds::upgradeFormat(store_, self);
  checkpoint_ = mds::prefixOf(*store_.snapshot());
  disk_.vote.term = std::max(disk_.vote.term, checkpoint_.last.term);
  if (disk_.firstIndex + disk_.log.size() <= checkpoint_.last.index || checkpoint_.last.index == 0)
    disk_.log.clear(), disk_.firstIndex = checkpoint_.last.index + 1;
  tasks_.add(work());
}

// No simulated fault is one that a replica would have to discover.
void DiskStorage::setMark(mds::ReplicaMark mark, bool isSet) {
  KJ_REQUIRE(!isSet || hasMark(mark), "a replica has found a fault", static_cast<int>(mark));
  disk_.marks[mark] = isSet;
}

std::optional<mds::LogEntry> DiskStorage::read(uint64_t index) {
  if (index < disk_.firstIndex || index > lastIndex()) return std::nullopt;
  return disk_.log[index - disk_.firstIndex];
}

mds::LogTerms DiskStorage::retainedTerms() {
  mds::LogTerms terms{.firstIndex = disk_.firstIndex};
  for (uint64_t index = disk_.firstIndex; index <= checkpoint_.last.index; ++index)
    terms.extendTo({index, disk_.log.at(index - disk_.firstIndex).term});
  return terms;
}

uint64_t DiskStorage::firstCachedIndex() {
  return lastIndex() + 1 - std::min<uint64_t>(kCachedEntries, disk_.log.size());
}

// The log may be cut meanwhile, and the limit of bytes may end the range anywhere.
kj::Promise<std::vector<mds::LogEntry>> DiskStorage::readRange(uint64_t firstIndex, size_t count,
                                                               size_t) {
  co_await timer_.afterDelay(random_.between(0, 5'000) * kj::MICROSECONDS);
  std::vector<mds::LogEntry> entries;
  for (const size_t most = random_.between(1, count); entries.size() < most;) {
    auto entry = read(firstIndex + entries.size());
    if (!entry) break;
    entries.push_back(std::move(*entry));
  }
  co_return entries;
}

// One after the other, as the writer of a journal does it.
kj::Promise<void> DiskStorage::work() {
  for (;;) {
    while (jobs_.empty()) co_await more_.wait();
    uint64_t microseconds =
        random_.chance(1) ? random_.between(0, 300'000) : random_.between(0, 2'000);
    co_await timer_.afterDelay(microseconds * kj::MICROSECONDS);
    auto job = std::move(jobs_.front());
    jobs_.pop_front();
    job();
  }
}

kj::Promise<void> DiskStorage::append(uint64_t firstIndex, std::vector<mds::LogEntry> entries) {
  auto pair = kj::newPromiseAndFulfiller<void>();
  auto done = std::make_shared<kj::Own<kj::PromiseFulfiller<void>>>(kj::mv(pair.fulfiller));
  jobs_.push_back([this, firstIndex, entries = std::move(entries), done] {
    KJ_REQUIRE(firstIndex >= disk_.firstIndex && firstIndex <= lastIndex() + 1, "a gap in the log");
    disk_.log.resize(firstIndex - disk_.firstIndex);
    disk_.log.insert(disk_.log.end(), entries.begin(), entries.end());
    (*done)->fulfill();
  });
  more_.notify();
  return kj::mv(pair.promise);
}

// It resolves as late as it may.
kj::Promise<void> DiskStorage::appendQuietly(uint64_t firstIndex,
                                             std::vector<mds::LogEntry> entries) {
  auto durable = append(firstIndex, std::move(entries));
  return reported_.wait().then([durable = kj::mv(durable)]() mutable { return kj::mv(durable); });
}

kj::Promise<std::vector<mds::Applied>> DiskStorage::apply(uint64_t index, mds::LogEntry entry,
                                                          std::vector<mds::Command> commands) {
  using Results = std::vector<mds::Applied>;
  auto pair = kj::newPromiseAndFulfiller<Results>();
  auto done = std::make_shared<kj::Own<kj::PromiseFulfiller<Results>>>(kj::mv(pair.fulfiller));
  jobs_.push_back([this, index, entry = std::move(entry), commands = std::move(commands), done] {
    Results results;
    if (commands.empty()) {
      mds::applyEntry(store_, entry, index);
    } else {
      std::vector<const mds::Command*> all;
      for (auto& command : commands) all.push_back(&command);
      results = mds::applyBatch(store_, all, {index, entry.term});
    }
    if (index % kCheckpointEvery == 0) checkpoint();
    (*done)->fulfill(kj::mv(results));
  });
  more_.notify();
  return kj::mv(pair.promise);
}

void DiskStorage::checkpoint() {
  disk_.store = contentOf(store_);
  checkpoint_ = mds::prefixOf(*store_.snapshot());
  uint64_t trailing = random_.between(0, kTrailingMax);
  const bool isDiskShort = random_.chance(20);
  if (!isDiskShort && keptFrom_ <= checkpoint_.last.index)
    trailing = std::clamp(checkpoint_.last.index + 1 - keptFrom_, trailing, kRetainedMax);
  while (!disk_.log.empty() && disk_.firstIndex + trailing <= checkpoint_.last.index)
    disk_.log.pop_front(), ++disk_.firstIndex;
}

void DiskStorage::taskFailed(kj::Exception&& exception) {
  KJ_LOG(ERROR, "a simulated disk failed", exception);
  std::abort();
}

}  // namespace trainfs::sim
