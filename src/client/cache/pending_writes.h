// The writes to one file that are in flight, so that they and the upper cache's pages do not undo
// each other. docs/design/mappings.md has the reasons. Thread-safe; nothing here blocks.
//
//  * A read waits for earlier writes of its range.
//  * Write-back of mapped pages and other writes of one range take effect in order of arrival.
//  * A write that bypasses a cached page *shields* its bytes: write-back of that page leaves them
//    out, until the page is read again.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "client/base/waiter.h"
#include "trainfs/types.h"

namespace trainfs::client {

class PendingWrites {
 public:
  // The oldest shield ends beyond this. A shield is needed only until its pages were dropped.
  static constexpr size_t kShieldsMax = 256;

  enum class Source : uint8_t { kCall, kShieldedCall, kMapping };
  enum class Stage : uint8_t {
    kStored,   // the OSTs have it, or it has failed
    kVisible,  // and no other client caches older pages
  };

  struct Write {
    FileRange range;
    Source source = Source::kCall;
    std::vector<FileRange> parts;  // of a write-back: its range without the shielded bytes
    bool stored = false, overdue = false;
    std::vector<Waiter> untilStored, untilVisible;
  };
  using Ticket = std::list<Write>::iterator;

  // Holds a copy of `start` until the write may be sent. The caller ends each with stored() and
  // then visible().
  Ticket begin(FileRange range, Source source, const Waiter& start);
  void stored(Ticket write);
  void visible(Ticket write);
  // The upper cache has been told that this write-back is done, although it is not.
  void markOverdue(Ticket write);
  bool anyOverdue() const { return overdue_ != 0; }

  // For a write that has failed, or whose caller has left.
  void unshield(FileRange range);

  // True: the two functions below would not wait or change anything.
  bool isIdle() const { return idle_; }
  void beforeRead(FileRange range, bool fillsPages, const Waiter& start);
  // Runs `next` when the write-backs that have begun so far have reached the stage.
  template <typename Next>
  void afterWriteBacks(Stage stage, Next next) {
    if (isIdle()) return next();
    holdForWriteBacks(stage, makeWaiter(std::move(next)));
  }
  // The same two for co_await.
  auto beforeRead(FileRange range, bool fillsPages) {
    return untilReleased([=, this](const Waiter& start) { beforeRead(range, fillsPages, start); },
                         isIdle());
  }
  auto afterWriteBacks(Stage stage) {
    return untilReleased([=, this](const Waiter& next) { holdForWriteBacks(stage, next); },
                         isIdle());
  }

 private:
  void holdForWriteBacks(Stage stage, const Waiter& waiter);
  void shield(FileRange range);                                       // mutex_ held
  void noteChange() { idle_ = writes_.empty() && shields_.empty(); }  // mutex_ held

  std::mutex mutex_;
  std::list<Write> writes_;
  std::vector<FileRange> shields_;  // oldest first
  std::atomic<uint32_t> overdue_{0};
  std::atomic<bool> idle_{true};
};

}  // namespace trainfs::client
