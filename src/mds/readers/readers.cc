#include "mds/readers/readers.h"

namespace trainfs::mds {
namespace {

class PageLoad final : public StoreRead {
 public:
  PageLoad(Store& store, Readers::Touch touch) : StoreRead(store), touch_(std::move(touch)) {}

 protected:
  void read(const View& view) override { touch_(view); }

 private:
  const Readers::Touch touch_;
};

}  // namespace

Readers::Readers(Store& store, ReaderStatistics& statistics, Options options)
    : store_(store),
      statistics_(statistics),
      hasThreads_(options.threads != 0),
      lastPoll_(std::move(options.lastPoll)),
      threads_(options.threads, std::move(options.yield), statistics) {}

// Several reads in one poll mean that requests are waiting for the loop.
bool Readers::takeTurnOnLoop() {
  if (const auto poll = lastPoll_(); poll != countedPoll_) {
    countedPoll_ = poll;
    readsSincePoll_ = 0;
  }
  return ++readsSincePoll_ <= kReadsPerPollMax || isMemoryLaneFull();
}

bool Readers::isMemoryLaneFull() const {
  return threads_.pending(ReadLane::kMemory) >= kMemoryReadsMax;
}

void Readers::requireRoomOnDisk() const {
  if (threads_.pending(ReadLane::kDisk) >= kDiskReadsMax)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "too many reads wait for the metadata disk"));
}

bool Readers::isInMemory(const Touch& touch) {
  if (!hasThreads_) return true;
  try {
    touch(*store_.snapshotInMemory());
  } catch (const NotInMemory&) {
    return false;
  } catch (const kj::Exception&) {
    return true;  // the caller's own read reports it
  }
  return true;
}

std::optional<kj::Promise<void>> Readers::start(const std::shared_ptr<StoreRead>& read) {
  using Progress = StoreRead::Progress;
  if (!hasThreads_) return std::nullopt;
  auto progress = Progress::kTooLong;
  // A read in the memory lane can move on to the disk lane, so it needs room there.
  const bool mustStay = isMemoryLaneFull() || threads_.pending(ReadLane::kDisk) >= kDiskReadsMax;
  if (mustStay || takeTurnOnLoop())
    progress = read->attempt(ReadLane::kMemory, mustStay ? SIZE_MAX : kRecordsOnLoopMax);
  if (progress == Progress::kFinished) return std::nullopt;
  if (progress == Progress::kTooLong) return submit(read, ReadLane::kMemory);
  requireRoomOnDisk();
  return submit(read, ReadLane::kDisk);
}

kj::Promise<void> Readers::load(Touch touch) {
  if (!hasThreads_) return kj::READY_NOW;
  return submit(std::make_shared<PageLoad>(store_, std::move(touch)), ReadLane::kDisk);
}

kj::Promise<void> Readers::submit(std::shared_ptr<ReadJob> job, ReadLane lane) {
  ++handOvers_;
  return threads_.submit(std::move(job), lane);
}

}  // namespace trainfs::mds
