#include "client/prefetch/read_pattern.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace trainfs::client {

namespace {

// The kernel reads whole pages: by so much the places and lengths of equal records differ.
constexpr int64_t kBlurBytes = 4096;
constexpr int64_t kRecordsAheadMax = 16;
// Of a run so small a part is read ahead, and is lost when it ends; in steps of whole requests.
constexpr int64_t kRunShare = 4, kStepBytes = kMiB;
// Less at the start of a file is a look at its header.
constexpr int64_t kStartBytes = 512 * kKiB;
// A shorter run can be the kernel's window around a page fault.
constexpr int64_t kGuessFromBytes = 256 * kKiB;
// Guesses stop while more than this, plus this share of all that was read, is expected but unread.
constexpr int64_t kUnreadBytesMax = 2 * kMiB, kUnreadShare = 32;
// Padding between the members of an archive, or a header that the reader has cached.
constexpr int64_t kGapBytesMax = 128 * kKiB;
// Beyond, sums of distances could overflow.
constexpr uint64_t kPatternBytesMax = uint64_t{1} << 56;

bool isAbout(int64_t one, int64_t other) {
  return std::abs(one - other) <= kBlurBytes;
}

int64_t stepBefore(int64_t offset) {
  return offset / kStepBytes * kStepBytes;
}

FileRange rangeOf(int64_t begin, int64_t end) {
  return {static_cast<uint64_t>(begin), static_cast<uint64_t>(end - begin)};
}

}  // namespace

std::vector<Expected> ReadPattern::note(FileRange range, Reach reach) {
  if (range.lengthBytes == 0 || range.offsetBytes > kPatternBytesMax) return {};
  Run read{.begin = static_cast<int64_t>(range.offsetBytes),
           .end = static_cast<int64_t>(range.endBytes()),
           .usedAt = ++reads_};
  fileBytes_ = static_cast<int64_t>(reach.fileBytes);
  endFirst_ |= read.end == fileBytes_ && read.begin >= kStepBytes && readBytes_ < kStepBytes;
  readBytes_ += read.bytes();
  Run* run = extend(read);
  if (run == nullptr) {
    auto records = recordsAfter(read, static_cast<int64_t>(reach.stridedBytes));
    replace(*std::ranges::min_element(runs_, {}, &Run::usedAt), read);
    return records;
  }
  const int64_t from = reach.again ? run->end : std::max(run->end, run->aheadTo);
  const int64_t to = aheadEnd(*run, reach);
  if (to <= from) return {};
  run->aheadTo = to;
  return {{rangeOf(from, to)}};
}

bool ReadPattern::continuesRun(FileRange range) const {
  if (range.offsetBytes > kPatternBytesMax) return false;
  const Run read{.begin = static_cast<int64_t>(range.offsetBytes),
                 .end = static_cast<int64_t>(range.endBytes())};
  return std::ranges::any_of(runs_, [&](const Run& run) { return run.usedAt != 0 && adjoins(run, read); });
}

bool ReadPattern::dropIdle() {
  const uint64_t before = std::exchange(readsAtDrop_, reads_);
  for (auto& run : runs_)
    if (run.usedAt <= before) replace(run, {});
  return reads_ != before;
}

void ReadPattern::replace(Run& run, const Run& with) {
  lostBytes_ += unreadBytesOf(run);
  run = with;
}

int64_t ReadPattern::unreadBytesOf(const Run& run) const {
  return std::max<int64_t>(std::min(run.aheadTo, fileBytes_) - run.end, 0);
}

// A run from the start of a file usually goes on to its end, so its read-ahead grows faster.
int64_t ReadPattern::aheadEnd(const Run& run, const Reach& reach) const {
  const bool fromStart = run.begin < kStepBytes && run.bytes() >= kStartBytes;
  const int64_t wanted = fromStart ? 2 * run.bytes() : run.bytes() / kRunShare;
  int64_t end = fromStart || wanted > kStepBytes ? stepBefore(run.end + wanted) : 0;
  const int64_t endMax = stepBefore(run.end + static_cast<int64_t>(reach.sequentialBytes));
  if (end < endMax) end = std::max(end, guessedEnd(run, reach));
  end = std::min(end, endMax);
  for (const auto& other : runs_) {
    const bool isGap = endFirst_ && other.bytes() <= kGapBytesMax;
    if (reach.readerCaches && other.usedAt != 0 && other.begin > run.end && !isGap)
      end = std::min(end, other.begin);
  }
  return end;
}

// Only the page cache needs the second guess: the kernel can split a large read into short
// requests, and send two at a time.
int64_t ReadPattern::guessedEnd(const Run& run, const Reach& reach) const {
  if (run.bytes() < kGuessFromBytes) return 0;
  int64_t unreadBytes = lostBytes_;
  for (const auto& other : runs_)
    if (&other != &run) unreadBytes += unreadBytesOf(other);
  if (unreadBytes > kUnreadBytesMax + readBytes_ / kUnreadShare) return 0;
  if (endFirst_) return run.begin < kStepBytes ? fileBytes_ : stepBefore(run.end + 4 * run.bytes());
  return reach.readerCaches ? run.begin + usualBytesBeside(run) : 0;
}

// The length that two thirds of the other runs have reached. 0: there are too few.
int64_t ReadPattern::usualBytesBeside(const Run& run) const {
  std::array<int64_t, std::tuple_size_v<decltype(runs_)>> lengths{};
  size_t count = 0;
  for (const auto& other : runs_)
    if (&other != &run && other.usedAt != 0) lengths[count++] = other.bytes();
  if (count < 3) return 0;
  std::nth_element(lengths.begin(), lengths.begin() + count / 3, lengths.begin() + count);
  return lengths[count / 3];
}

bool ReadPattern::adjoins(const Run& run, const Run& read) const {
  const int64_t gapMax = endFirst_ && run.bytes() >= kGuessFromBytes ? kGapBytesMax : 0;
  return run.begin == read.end || (read.begin >= run.end && read.begin <= run.end + gapMax);
}

// Requests overtake each other: one that comes late joins the runs on both its sides.
ReadPattern::Run* ReadPattern::extend(const Run& read) {
  Run* joined = nullptr;
  Run whole = read;
  for (auto& run : runs_) {
    if (run.usedAt == 0 || !adjoins(run, read)) continue;
    whole.begin = std::min(whole.begin, run.begin);
    whole.end = std::max(whole.end, run.end);
    whole.aheadTo = std::max(whole.aheadTo, run.aheadTo);
    whole.recordsAhead = std::max(whole.recordsAhead, run.recordsAhead);
    whole.blurred |= run.blurred;
    joined = &(run = {});
  }
  if (joined != nullptr) *joined = whole;
  return joined;
}

const ReadPattern::Run* ReadPattern::recordAt(int64_t begin, int64_t bytes) const {
  if (begin < -kBlurBytes) return nullptr;
  auto found = std::ranges::find_if(runs_, [=](auto& run) {
    return isAbout(run.begin, begin) && isAbout(run.bytes(), bytes) && run.usedAt != 0;
  });
  return found == runs_.end() ? nullptr : &*found;
}

// If `run` begins the fourth record in a row; of several such rows that which was read last.
std::vector<Expected> ReadPattern::recordsAfter(Run& run, int64_t bytesMax) const {
  const Run *first = nullptr, *second = nullptr, *third = nullptr;
  for (auto& last : runs_) {
    int64_t stride = run.begin - last.begin;
    if (last.usedAt <= (third ? third->usedAt : 0) || std::abs(stride) <= last.bytes()) continue;
    auto* before = recordAt(last.begin - stride, last.bytes());
    if (!before || before->usedAt >= last.usedAt) continue;
    auto* earliest = recordAt(before->begin - stride, last.bytes());
    if (!earliest || earliest->usedAt >= before->usedAt) continue;
    first = earliest, second = before, third = &last;
  }
  if (third == nullptr) return {};
  auto [shortest, bytes] = std::minmax({first->bytes(), second->bytes(), third->bytes()});
  int64_t stride = (run.begin - first->begin) / 3;
  run.blurred = third->blurred || shortest != bytes || run.begin - third->begin != stride ||
                second->begin - first->begin != stride;
  run.recordsAhead = std::min({third->recordsAhead + 1, kRecordsAheadMax, bytesMax / bytes});
  auto blurOf = [&](int64_t n) { return run.blurred ? (n / 3 + 2) * kBlurBytes : 0; };
  // No further than one record can be told from the next.
  while (run.recordsAhead > 0 && bytes + 3 * blurOf(run.recordsAhead) > std::abs(stride))
    --run.recordsAhead;
  std::vector<Expected> records;
  for (int64_t n = std::max<int64_t>(third->recordsAhead, 1); n <= run.recordsAhead; ++n) {
    int64_t begin = run.begin + n * stride, blur = blurOf(n);
    if (begin < 0) break;
    uint64_t spare = run.blurred ? 2 * blur + kBlurBytes : 0;
    records.push_back({rangeOf(std::max<int64_t>(begin - blur, 0), begin + bytes + blur), spare});
  }
  return records;
}

}  // namespace trainfs::client
