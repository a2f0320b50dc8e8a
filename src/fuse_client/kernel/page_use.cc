#include "fuse_client/kernel/page_use.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "client/base/file_ranges.h"

namespace trainfs::client {

namespace {

using Kind = PageUse::Lock::Kind;

// A write usually gets its reply within this time. It doubles with each blocked thread.
constexpr std::chrono::milliseconds kLastPagePatience{2};
constexpr uint32_t kDoublingsMax = 8;
constexpr std::chrono::milliseconds kRetryWithin{250};

FileRange hullOf(FileRange one, FileRange other) {
  if (one.lengthBytes == 0) return other;
  const uint64_t begin = std::min(one.offsetBytes, other.offsetBytes);
  return {begin, std::max(one.endBytes(), other.endBytes()) - begin};
}

}  // namespace

uint64_t pageBytes() {
  static const auto kBytes = static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  return kBytes;
}

FileRange pagesOf(FileRange range) {
  const uint64_t page = pageBytes();
  const uint64_t begin = range.offsetBytes / page * page;
  return {begin, ((range.endBytes() + page - 1) / page * page) - begin};
}

PageUse::Held PageUse::hold(Kind kind, FileRange range, Clock::time_point now) {
  range = pagesOf(range);
  std::lock_guard lock(mutex_);
  if (kind == Kind::kFill) {
    mayHavePages_ = hasNewPages_ = true;
    if (invalidated_) refilled_ = hullOf(refilled_, range);
    // The kernel cannot read into a page that a write has locked.
    for (auto& other : locks_)
      if (other.kind == Kind::kLastPage && overlap(other.range, range)) other.skipped = false;
  }
  const auto held = locks_.insert(locks_.end(), {kind, range, now});
  return {&*held, [self = shared_from_this(), held](Lock*) {
            std::lock_guard inner(self->mutex_);
            if (held->kind == Kind::kWriteBack) self->writeBackEnded_ = Clock::now();
            if (held->kind == Kind::kTruncation) self->truncationEnded_ = Clock::now();
            self->locks_.erase(held);
          }};
}

// ---- handles ----

void PageUse::opened(bool dirtiesPages, bool dropsPages) {
  std::lock_guard lock(mutex_);
  dirtiers_ += dirtiesPages;
  if (dropsPages) mayHavePages_ = false;
}

void PageUse::closed(bool dirtiesPages) {
  std::lock_guard lock(mutex_);
  dirtiers_ -= dirtiesPages;
}

bool PageUse::mayHaveDirtyPages() {
  std::lock_guard lock(mutex_);
  return mayHavePages_ && dirtiers_ != 0;
}

// ---- reads ----

bool PageUse::finishFill(Lock& fill, Clock::time_point now) {
  std::lock_guard lock(mutex_);
  fill.finished = !std::exchange(fill.skipped, false);
  if (fill.finished) return true;
  fill.since = now;
  fill.patience = std::min<Clock::duration>(2 * fill.patience, kFillPatienceMax);
  return false;
}

void PageUse::noteTimeout(FileRange range, Clock::time_point now) {
  std::lock_guard lock(mutex_);
  timedOut_ = hullOf(now - timedOutAt_ < kRetryWithin ? timedOut_ : FileRange{}, range);
  timedOutAt_ = now;
}

bool PageUse::hasJustTimedOut(FileRange range, Clock::time_point now) {
  std::lock_guard lock(mutex_);
  return overlap(timedOut_, range) && now - timedOutAt_ < kRetryWithin;
}

// ---- writes ----

// The kernel copies a cached write into its pages and unlocks them before it sends the request.
// They can be invalidated and read again in between.
PageUse::Write PageUse::beginWrite(FileRange range, bool cached) {
  std::lock_guard lock(mutex_);
  const bool shields = cached ? overlap(refilled_, range) : mayHavePages_ && dirtiers_ != 0;
  mayHavePages_ |= cached;
  hasNewPages_ |= cached;
  return {range, cached, shields};
}

std::optional<FileRange> PageUse::finishWrite(const Write& write, bool alone,
                                              bool kernelDropsPages) {
  std::lock_guard lock(mutex_);
  if (!write.cached) {
    if (write.shields || (mayHavePages_ && !kernelDropsPages)) return pagesOf(write.range);
    return std::nullopt;
  }
  const bool invalidated = std::exchange(invalidated_, invalidations_ != 0);
  refilled_ = {};
  // Recent kernels keep the data of a failed write in their pages.
  if (write.shields || write.failed) return pagesOf(write.range);
  if (alone && !invalidated) return std::nullopt;
  // No recall covers the pages that only this write has made valid.
  const uint64_t begin = pagesOf({write.range.offsetBytes, 0}).endBytes();
  const uint64_t end = pagesOf({write.range.endBytes(), 0}).offsetBytes;
  if (begin >= end) return std::nullopt;
  return FileRange{begin, end - begin};
}

// ---- invalidations ----

void PageUse::beginInvalidation(FileRange range) {
  std::lock_guard lock(mutex_);
  ++invalidations_;
  invalidated_ = true;
  if (range == kAllPages) refilled_ = {};
}

void PageUse::endInvalidation() {
  std::lock_guard lock(mutex_);
  --invalidations_;
  invalidated_ = true;
}

std::vector<FileRange> PageUse::plan(FileRange range, Clock::time_point now) {
  std::lock_guard lock(mutex_);
  if (dirtyDetours_ == 0 || !hasStuckDirtyPages(now)) return withoutSkipped(range, now);
  owesInvalidation_ = true;
  return {};
}

std::vector<FileRange> PageUse::withoutSkipped(FileRange range, Clock::time_point now) {
  std::vector<FileRange> parts{range};
  for (auto& each : locks_) {
    if (each.finished || !overlap(each.range, range)) continue;
    if (each.kind == Kind::kFill && now - each.since >= each.patience) each.skipped = true;
    if (each.skipped) subtract(parts, each.range);
  }
  return parts;
}

std::optional<PageUse::Detour> PageUse::detour(FileRange range, Clock::duration blocked,
                                               Clock::time_point now) {
  std::lock_guard lock(mutex_);
  Detour detour{withoutSkipped(range, now)};
  const auto patience = kLastPagePatience * (1 << std::min(detours_, kDoublingsMax));
  for (auto& each : locks_) {
    if (each.kind != Kind::kLastPage || each.skipped || !overlap(each.range, range) ||
        std::min(blocked, now - each.since) < patience)
      continue;
    // The page may be valid and unlocked. Only an invalidation of that page alone can tell.
    if (each.range != range) {
      subtract(detour.parts, each.range);
      detour.parts.push_back(each.range);
    } else if (!isBusy(range)) {
      each.skipped = true;
      detour.parts.clear();
    }
  }
  if (detour.parts == std::vector{range}) {
    if (blocked < kTruncationPatience || !hasStuckDirtyPages(now)) return std::nullopt;
    detour = {.parts = {}, .forDirtyPages = true};
    ++dirtyDetours_;
  }
  ++detours_;
  return detour;
}

bool PageUse::endDetour(const Detour& detour) {
  std::lock_guard lock(mutex_);
  --detours_;
  dirtyDetours_ -= detour.forDirtyPages;
  return detour.forDirtyPages && std::exchange(owesInvalidation_, false);
}

bool PageUse::hasStuckDirtyPages(Clock::time_point now) const {
  return dirtiers_ != 0 && std::ranges::any_of(locks_, [now](const Lock& each) {
           return (each.kind == Kind::kWriteBack && now - each.since >= kWriteBackPatience) ||
                  (each.kind == Kind::kTruncation && now - each.since >= kTruncationPatience);
         });
}

bool PageUse::isBusy(FileRange range) const {
  return std::ranges::any_of(locks_, [range](const Lock& each) {
    return (each.kind == Kind::kFill || each.kind == Kind::kWriteBack) &&
           overlap(each.range, range);
  });
}

// ---- the write-back of all dirty pages ----

void PageUse::beginWriteBack() {
  const std::lock_guard lock(mutex_);
  hasNewPages_ = false;
}

PageUse::WriteBack PageUse::stateOf(Kind kind, Clock::time_point lastEnd,
                                    Clock::time_point now) const {
  WriteBack state = now - lastEnd < kWriteBackGap ? WriteBack::kFlowing : WriteBack::kIdle;
  for (const Lock& each : locks_) {
    if (each.kind != kind) continue;
    if (now - each.since >= kWriteBackPatience) return WriteBack::kPending;
    state = WriteBack::kFlowing;
  }
  return state;
}

PageUse::WriteBack PageUse::writeBack(Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  if (dirtyDetours_ != 0) return WriteBack::kPending;
  const WriteBack state = stateOf(Kind::kWriteBack, writeBackEnded_, now);
  return state == WriteBack::kFlowing && !hasNewPages_ ? WriteBack::kPending : state;
}

PageUse::WriteBack PageUse::writeBackBehindTruncation(Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  return stateOf(Kind::kTruncation, truncationEnded_, now);
}

}  // namespace trainfs::client
