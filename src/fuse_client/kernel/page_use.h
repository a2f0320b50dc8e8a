// What the kernel does with the pages of one open file, as far as its requests show it: which pages
// it has locked while it waits for a reply, and which a write may have left stale. PageInvalidator
// steers by it. docs/design/mappings.md has the reasons. Thread-safe; no I/O.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::client {

inline constexpr FileRange kAllPages{0, uint64_t{1} << 63};

// The pages that overlap the range.
FileRange pagesOf(FileRange range);
uint64_t pageBytes();

class PageUse : public std::enable_shared_from_this<PageUse> {
 public:
  using Clock = std::chrono::steady_clock;

  // How long an invalidation waits for a read. This doubles when the read is repeated.
  static constexpr std::chrono::milliseconds kFillPatience{100}, kFillPatienceMax{800};
  // And for dirty pages that the kernel cannot write back.
  static constexpr std::chrono::milliseconds kWriteBackPatience{1000}, kTruncationPatience{100};
  // After a reply, the kernel can take a moment to send the write-back that has waited for it.
  static constexpr std::chrono::milliseconds kWriteBackGap{100};

  // A request that an invalidation may have to wait for.
  struct Lock {
    enum class Kind : uint8_t {
      kFill,        // a read into the page cache
      kLastPage,    // a write through the page cache locks a partial last page if that was absent
      kWriteBack,   // of mapped pages
      kTruncation,  // the kernel writes back no page until it has the reply
    };
    Kind kind = Kind::kFill;
    FileRange range;
    Clock::time_point since;
    Clock::duration patience = kFillPatience;
    bool skipped = false;   // invalidations leave it out
    bool finished = false;  // its reply is about to be sent
  };
  // Release it before the reply is sent.
  using Held = std::shared_ptr<Lock>;
  Held hold(Lock::Kind kind, FileRange range, Clock::time_point now);

  // ---- handles ----
  void opened(bool dirtiesPages, bool dropsPages);
  void closed(bool dirtiesPages);
  bool mayHaveDirtyPages();

  // ---- reads ----
  // False: an invalidation has skipped the read, so it must be repeated.
  bool finishFill(Lock& fill, Clock::time_point now);
  // The kernel repeats a failed read-ahead page by page. That must not take another timeout.
  void noteTimeout(FileRange range, Clock::time_point now);
  bool hasJustTimedOut(FileRange range, Clock::time_point now);
  // The kernel's size takes account of the truncations up to this Attributes::settings.
  void noteSizeIsCurrent(uint32_t settings) { sizeSettings_ = settings; }
  bool isSizeCurrent(uint32_t settings) const { return sizeSettings_ == settings; }

  // ---- writes ----
  struct Write {
    FileRange range;
    bool cached = false;   // through the page cache
    bool shields = false;  // see ops::WriteRequest
    bool failed = false;   // or was short
  };
  Write beginWrite(FileRange range, bool cached);
  // The pages to drop before the reply. `alone`: the client holds the file's delegation.
  std::optional<FileRange> finishWrite(const Write& write, bool alone, bool kernelDropsPages);

  // ---- invalidations ----
  void beginInvalidation(FileRange range);
  void endInvalidation();
  // The parts of the range that have to be invalidated now.
  std::vector<FileRange> plan(FileRange range, Clock::time_point now);
  struct Detour {
    std::vector<FileRange> parts;  // replace the blocked invalidation
    bool forDirtyPages = false;    // there are none, although pages may be stale
  };
  // For an invalidation that has been blocked for that long. Nothing: it has to be waited for.
  std::optional<Detour> detour(FileRange range, Clock::duration blocked, Clock::time_point now);
  // The invalidation for which there was a detour has returned. True: invalidate all pages again.
  bool endDetour(const Detour& detour);

  // ---- the write-back of all dirty pages ----
  // Whether the kernel may have modified pages that an invalidation does not wait for.
  enum class WriteBack : uint8_t {
    kIdle,
    kFlowing,  // A process may keep that going for ever.
    kPending,  // It ends once the servers have answered.
  };
  void beginWriteBack();
  WriteBack writeBack(Clock::time_point now);
  // What the kernel may be holding back for a truncation.
  WriteBack writeBackBehindTruncation(Clock::time_point now);

 private:
  // These need the mutex.
  std::vector<FileRange> withoutSkipped(FileRange range, Clock::time_point now);
  bool hasStuckDirtyPages(Clock::time_point now) const;
  bool isBusy(FileRange range) const;
  WriteBack stateOf(Lock::Kind kind, Clock::time_point lastEnd, Clock::time_point now) const;

  std::atomic<int64_t> sizeSettings_{-1};  // unknown after a restart

  std::mutex mutex_;
  std::list<Lock> locks_;
  uint32_t dirtiers_ = 0;  // handles that a writable shared mapping can use
  bool mayHavePages_ = true;

  uint32_t invalidations_ = 0;  // that are running
  // Since the last write through the page cache: pages were invalidated, and these were read after.
  bool invalidated_ = false;
  FileRange refilled_;

  uint32_t detours_ = 0, dirtyDetours_ = 0;
  bool owesInvalidation_ = false;

  // The kernel has read or written a page since beginWriteBack(). Only then can a process have
  // stored into a page that was invalidated.
  bool hasNewPages_ = false;
  Clock::time_point writeBackEnded_, truncationEnded_;

  FileRange timedOut_;
  Clock::time_point timedOutAt_;
};

}  // namespace trainfs::client
