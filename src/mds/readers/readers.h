// Reads an MDT's store without blocking its event loop. A short read whose pages are in memory runs
// on the loop; the others go to reader threads. Without threads, as in the simulation, everything
// runs on the loop. Used only by the event loop. See "Reads" in docs/design/metadata.md.
//
// A function that may run on a reader thread uses nothing but its view and its own captures, which
// it holds by value. It must not catch all exceptions, unless it is given to load() or scan().
#pragma once

#include <kj/async.h>
#include <kj/debug.h>
#include <kj/timer.h>

#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

#include "mds/base/statistics.h"
#include "mds/readers/reader_threads.h"
#include "mds/readers/store_read.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

template <typename Read>
using ReadResult = std::invoke_result_t<const Read&, const View&>;

class Readers {
 public:
  // The loop runs this many reads between two polls of its sockets, and hands further ones over.
  static constexpr size_t kReadsPerPollMax = 4;
  static constexpr size_t kRecordsOnLoopMax = 128;  // of one read
  // With this many reads in the memory lane, the loop reads too, which slows down new requests.
  static constexpr size_t kMemoryReadsMax = 256;
  // With this many in the disk lane, further requests fail with OVERLOADED, and clients retry.
  static constexpr size_t kDiskReadsMax = 65'536;

  struct Options {
    size_t threads = 0;  // of the memory lane; 0: no threads in either lane
    ReaderThreads::Yield yield;
    // A time that changes only when the loop polls its sockets.
    std::function<kj::TimePoint()> lastPoll;
  };
  // The store must stay until stop().
  Readers(Store& store, ReaderStatistics& statistics, Options options);
  void stop() { threads_.stop(); }

  // ---- for requests; see also Reading ----

  // The result from a new snapshot. Nothing if the read needs the disk.
  template <typename Read>
  std::optional<ReadResult<Read>> readInMemory(const Read& read) {
    try {
      const auto view = hasThreads_ ? store_.snapshotInMemory() : store_.snapshot();
      return std::optional<ReadResult<Read>>(std::in_place, read(*view));
    } catch (const NotInMemory&) {
      return std::nullopt;
    }
  }
  // The same, but also nothing if the loop is busy.
  template <typename Read>
  std::optional<ReadResult<Read>> readAtOnce(const Read& read) {
    if (hasThreads_ && !takeTurnOnLoop()) return std::nullopt;
    return readInMemory(read);
  }

  // For code that has to read on the loop. `touch(view, subject)` reads the same records. Returns a
  // promise if some are not in memory; it resolves when they have been loaded.
  template <typename TouchSubject, typename Subject>
  std::optional<kj::Promise<void>> prefetch(TouchSubject touch, const Subject& subject) {
    if (isInMemory([&](const View& view) { touch(view, subject); })) return std::nullopt;
    requireRoomOnDisk();
    return load([touch, subject](const View& view) { touch(view, subject); });
  }
  using Touch = std::function<void(const View&)>;
  bool isInMemory(const Touch& touch);  // also true if `touch` fails, or without threads

  // Counts the reads that have left the loop.
  uint64_t handOvers() const { return handOvers_; }

  // ---- for scans; each caller has one page in flight ----

  // Loads the records that `touch` reads, and ignores its failure.
  kj::Promise<void> load(Touch touch);
  // The result from a snapshot that is taken after this call.
  template <typename Read>
  kj::Promise<ReadResult<Read>> scan(Read read) {
    return run([&store = store_, read = std::move(read)] { return read(*store.snapshot()); });
  }
  // For work that has a snapshot of its own.
  template <typename Work>
  kj::Promise<std::invoke_result_t<Work&>> run(Work work) {
    if (!hasThreads_) return kj::evalNow(work);
    const auto job = std::make_shared<WorkJob<Work>>(std::move(work));
    return submit(job, ReadLane::kDisk).then([job] { return job->take(); });
  }

 private:
  template <typename Read>
  friend class Reading;

  template <typename Work>
  class WorkJob final : public ReadJob {
   public:
    explicit WorkJob(Work work) : work_(std::move(work)) {}
    bool run(ReadLane /*lane*/) override {
      failure_ = kj::runCatchingExceptions([&] { result_.emplace(work_()); });
      return true;
    }
    std::invoke_result_t<Work&> take() {
      if (!result_) kj::throwFatalException(kj::mv(KJ_ASSERT_NONNULL(failure_)));
      return *std::move(result_);
    }

   private:
    Work work_;
    std::optional<std::invoke_result_t<Work&>> result_;
    kj::Maybe<kj::Exception> failure_;
  };

  bool takeTurnOnLoop();
  bool isMemoryLaneFull() const;
  void requireRoomOnDisk() const;
  // Nothing if the read has not left the loop.
  std::optional<kj::Promise<void>> start(const std::shared_ptr<StoreRead>& read);
  kj::Promise<void> submit(std::shared_ptr<ReadJob> job, ReadLane lane);

  Store& store_;
  ReaderStatistics& statistics_;
  const bool hasThreads_;
  const std::function<kj::TimePoint()> lastPoll_;
  kj::TimePoint countedPoll_ = kj::origin<kj::TimePoint>();
  size_t readsSincePoll_ = 0;
  uint64_t handOvers_ = 0;
  ReaderThreads threads_;
};

// A read for a request, wherever it runs:
//   Reading reading(readers, [inode](const View& view) { return loadNode(view, inode); });
//   if (reading.isPending()) co_await reading.wait();
//   auto node = reading.take();
// The constructor throws OVERLOADED if too many reads wait for the disk.
template <typename Read>
class Reading {
 public:
  Reading(Readers& readers, Read read)
      : readers_(readers), job_(std::make_shared<Job>(readers.store_, std::move(read))) {
    if (auto pending = readers.start(job_)) {
      pending_ = *std::move(pending);
      isPending_ = true;
    }
  }

  bool isPending() const { return isPending_; }
  kj::Promise<void> wait() { return kj::mv(pending_); }

  // What a snapshot gives in this turn of the event loop, so it may be the basis of a delegation.
  // If the store has changed what was read, the loop reads again; the pages are in memory by then.
  // May be called again after further waits.
  ReadResult<Read> take() {
    auto result = std::exchange(job_->result, std::nullopt);
    if (result && job_->isCurrent()) return *std::move(result);
    if (result) readers_.statistics_.repeated.add();
    return job_->function(*readers_.store_.snapshot());
  }

 private:
  struct Job final : StoreRead {
    Job(Store& store, Read read) : StoreRead(store), function(std::move(read)) {}
    void read(const View& view) override { result.emplace(function(view)); }

    const Read function;
    std::optional<ReadResult<Read>> result;
  };

  Readers& readers_;
  std::shared_ptr<Job> job_;
  kj::Promise<void> pending_ = nullptr;
  bool isPending_ = false;
};

}  // namespace trainfs::mds
