#include "mds/replica/log/segment_log.h"

#include <fcntl.h>
#include <kj/debug.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <map>
#include <utility>

#include "mds/base/durable_files.h"
#include "mds/base/system.h"
#include "mds/state/store/store_damage.h"

namespace trainfs::mds {
namespace {

std::string_view bytesOf(const LogEntry& entry) {
  return entry.bytes == nullptr ? std::string_view() : *entry.bytes;
}

constexpr std::string_view kUnfinished = ".new";
constexpr uint64_t kFirstName = 1000;  // names of one length
constexpr auto kRoomPause = std::chrono::seconds(1);
constexpr size_t kLogPageBytes = 4096;

// What was written or read in one piece the kernel keeps in folios of megabytes, and goes through
// all blocks of one for each small write and flush.
void dropFolios(int fd) {
  posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
}

// A page that is begun is written whole, or the kernel would read it from the disk first.
void writeOn(int fd, uint64_t at, std::string bytes, uint64_t fileBytes, const std::string& path) {
  uint64_t lastPage = (at + bytes.size() - 1) / kLogPageBytes * kLogPageBytes;
  if (lastPage >= at) bytes.resize(std::min(lastPage + kLogPageBytes, fileBytes) - at);
  writeAt(fd, at, bytes, path);
}

// writeOn() leaves zeros up to the end of a page. Beyond it is what an earlier use has left.
bool hasInvalidRecordAt(std::string_view segment, size_t end, uint64_t seed, uint64_t nextIndex) {
  if (end % kLogPageBytes == 0) return startsWithRecordHead(segment.substr(end), seed, nextIndex);
  const auto rest = segment.substr(end, kLogPageBytes - end % kLogPageBytes);
  return rest.find_first_not_of('\0') != rest.npos;
}

}  // namespace

SegmentLog::SegmentLog(std::string directory, uint64_t appliedIndex,
                       const SegmentLogOptions& options)
    : directory_(std::move(directory)), options_(options),
      retained_(directory_, options.segmentBytes, options.retention) {
  if (mkdir(directory_.c_str(), 0700) == 0)
    syncDirectory(std::filesystem::path(directory_).parent_path());
  else
    KJ_REQUIRE(errno == EEXIST, "cannot create the log directory", directory_, errno);
  openSegments();
  load(appliedIndex);
  if (places_.empty())
    retained_.load(0, {});
  else
    retained_.load(places_.front().segment->sequence, {firstIndex_, places_.front().entry.term});
  while (segments_.size() < options_.segmentsLeast) makeSegment();
}

SegmentLog::~SegmentLog() = default;

SegmentLog::Segment::~Segment() {
  if (fd >= 0) close(fd);
}

void SegmentLog::openSegments() {
  for (auto& entry : std::filesystem::directory_iterator(directory_)) {
    auto segment = std::make_shared<Segment>();
    segment->path = entry.path();
    auto name = entry.path().filename().string();
    bool ours = std::all_of(name.begin(), name.end(), [](char c) { return c >= '0' && c <= '9'; });
    if (!ours) continue;  // such as one that was not finished: makeSegment() writes it anew
    KJ_SYSCALL(segment->fd = ::open(segment->path.c_str(), O_RDWR | O_CLOEXEC), segment->path);
    auto head = readAt(segment->fd, 0, kSegmentHeadBytes, segment->path);
    REQUIRE_INTACT(head.size() == kSegmentHeadBytes, "a log segment is truncated", segment->path);
    if (auto decoded = decodeSegmentHead(head, segment->path)) {
      segment->sequence = decoded->sequence;
      segment->seed = decoded->seed;
      // What the version before has written is in the store: it was stopped in order.
      segment->free = decoded->version < kLogVersion;
      sequence_ = std::max(sequence_, decoded->sequence);
    } else if (const std::string zeros(kLogRecordHeadBytes, '\0');
               readAt(segment->fd, kSegmentHeadBytes, zeros.size(), segment->path) != zeros) {
      options_.mayHaveLostEnd(segment->path + ", which has records but no header");
      writeAt(segment->fd, kSegmentHeadBytes, zeros, segment->path);
    }
    segments_.push_back(std::move(segment));
  }
  std::sort(segments_.begin(), segments_.end(), [](auto& a, auto& b) { return a->path < b->path; });
  syncDirectory(directory_);  // whoever made the last one may have been killed before that
}

// Written with zeros, not only allocated: writing into it must not change the file system's own
// records.
void SegmentLog::makeSegment() {
  auto segment = std::make_shared<Segment>();
  for (uint64_t name = kFirstName;; ++name) {
    segment->path = directory_ + "/" + std::to_string(name);
    if (std::ranges::count(segments_, segment->path, &Segment::path) == 0) break;
  }
  auto fresh = segment->path + std::string(kUnfinished);
  KJ_SYSCALL(segment->fd = ::open(fresh.c_str(), O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600),
             fresh);
  KJ_ON_SCOPE_FAILURE(unlink(fresh.c_str()));
  writeAt(segment->fd, 0, std::string(options_.segmentBytes, '\0'), fresh);
  syncData(segment->fd, fresh);
  KJ_SYSCALL(rename(fresh.c_str(), segment->path.c_str()), fresh);
  syncDirectory(directory_);
  std::lock_guard lock(mutex_);
  segments_.push_back(std::move(segment));
}

// ---- what there is ----

void SegmentLog::load(uint64_t appliedIndex) {
  std::map<uint64_t, std::shared_ptr<Segment>> inOrder;
  for (auto& segment : segments_)
    if (!segment->free) inOrder[segment->sequence] = segment;
  std::string invalidAt;  // of an invalid record since the last valid one
  firstIndex_ = appliedIndex + 1;
  for (auto& [sequence, segment] : inOrder) {
    // Whoever wrote it may have been killed before that: from now on others are told of it.
    syncData(segment->fd, segment->path);
    loadSegment(segment, appliedIndex, invalidAt);
  }
  if (!places_.empty()) lastFoundIndex_ = firstIndex_ + places_.size() - 1;
  if (!invalidAt.empty()) options_.mayHaveLostEnd(invalidAt);
  for (auto& segment : segments_) restoreLength(*segment);
  if (current_ != nullptr) {
    clearEnd();
    dropFolios(current_->fd);
  }
  if (firstIndex_ + places_.size() <= appliedIndex) {
    places_.clear();
    firstIndex_ = appliedIndex + 1;
  }
}

void SegmentLog::loadSegment(const std::shared_ptr<Segment>& segment, uint64_t appliedIndex,
                             std::string& invalidAt) {
  struct stat status{};
  KJ_SYSCALL(fstat(segment->fd, &status), segment->path);
  auto content = readAt(segment->fd, 0, status.st_size, segment->path);
  LogRecordReader reader(content, segment->seed);
  auto describe = [&](size_t offset) {
    return segment->path + ", offset " + std::to_string(offset);
  };
  while (auto record = reader.next()) {
    uint64_t next = firstIndex_ + places_.size();
    if (reader.skippedAt()) invalidAt = describe(*reader.skippedAt());
    // An invalid record may have replaced any entry before it.
    if (!invalidAt.empty()) places_.clear(), next = firstIndex_ = appliedIndex + 1;
    const auto where = invalidAt.empty() ? segment->path : std::exchange(invalidAt, {});
    REQUIRE_INTACT(record->firstIndex <= std::max(next, appliedIndex + 1),
                   "the log is corrupt: entries are missing from the middle", where, next,
                   record->firstIndex);
    for (uint64_t index = record->firstIndex; auto& entry : record->entries)
      enter(index++, {.segment = segment,
                      .offset = static_cast<uint64_t>(entry.bytes.data() - content.data()),
                      .sum = XXH3_64bits(entry.bytes.data(), entry.bytes.size()),
                      .entry = {.term = entry.term, .kind = entry.kind},
                      .bytes = static_cast<uint32_t>(entry.bytes.size())});
    segment->lastIndex = std::max(segment->lastIndex, firstIndex_ + places_.size() - 1);
  }
  auto end = reader.skippedAt();
  if (end && hasInvalidRecordAt(content, *end, segment->seed, firstIndex_ + places_.size()))
    invalidAt = describe(*end);
  if (content.size() < options_.segmentBytes) invalidAt = describe(content.size());
  bool hasRoom = end && content.size() == options_.segmentBytes;
  current_ = hasRoom ? segment : nullptr;
  if (hasRoom) at_ = *end;
}

// Of a file that was cut, which would otherwise count as a new loss at each start.
void SegmentLog::restoreLength(const Segment& segment) const {
  if (!readAt(segment.fd, options_.segmentBytes - 1, 1, segment.path).empty()) return;
  const auto content = readAt(segment.fd, 0, options_.segmentBytes, segment.path);
  LogRecordReader reader(content, segment.seed);
  size_t end = kSegmentHeadBytes;
  while (reader.next()) end = reader.offset();
  writeAt(segment.fd, end, std::string(options_.segmentBytes - end, '\0'), segment.path);
  syncData(segment.fd, segment.path);
}

// Goes on behind the last record: a segment for each start would fill the log of a server that is
// killed again and again. What a write that was cut off has left there must not be found behind new
// records.
void SegmentLog::clearEnd() {
  auto rest = readAt(current_->fd, at_, options_.segmentBytes - at_, current_->path);
  if (rest.find_first_not_of('\0') == rest.npos) return;
  writeAt(current_->fd, at_, std::string(rest.size(), '\0'), current_->path);
  sync();
}

// In place of what was there from that index on. One that does not follow what is there begins
// anew.
void SegmentLog::enter(uint64_t index, Place place) {
  bool follows = index >= firstIndex_ && index <= firstIndex_ + places_.size();
  if (!follows) {
    places_.clear();
    firstIndex_ = index;
    recent_ = recentBytes_ = 0;
  }
  while (firstIndex_ + places_.size() > index) {
    if (recent_ > 0) --recent_, recentBytes_ -= places_.back().bytes;
    places_.pop_back();
  }
  if (place.entry.bytes != nullptr || recent_ > 0) ++recent_, recentBytes_ += place.bytes;
  places_.push_back(std::move(place));
  forgetOld();
}

void SegmentLog::forgetOld() {
  for (; recentBytes_ > options_.recentBytesMax; --recent_) {
    auto& oldest = places_[places_.size() - recent_];
    recentBytes_ -= oldest.bytes;
    oldest.entry.bytes = nullptr;
  }
}

size_t SegmentLog::entryBytesMax() const {
  return options_.segmentBytes - kSegmentHeadBytes - logRecordBytes(1, 0) - kLogAlignment;
}

uint64_t SegmentLog::firstIndex() const {
  std::lock_guard lock(mutex_);
  return retained_.firstIndex().value_or(firstIndex_);
}

uint64_t SegmentLog::firstCachedIndex() const {
  std::lock_guard lock(mutex_);
  return firstIndex_ + places_.size() - recent_;
}

LogTerms SegmentLog::retainedTerms() const {
  std::lock_guard lock(mutex_);
  return retained_.terms().value_or(LogTerms{.firstIndex = firstIndex_});
}

uint64_t SegmentLog::lastIndex() const {
  std::lock_guard lock(mutex_);
  return firstIndex_ + places_.size() - 1;
}

std::optional<SegmentLog::Place> SegmentLog::placeOf(uint64_t index) const {
  std::lock_guard lock(mutex_);
  if (index < firstIndex_ || index >= firstIndex_ + places_.size()) return std::nullopt;
  return places_[index - firstIndex_];
}

std::optional<LogEntry> SegmentLog::head(uint64_t index) const {
  auto place = placeOf(index);
  if (!place) return std::nullopt;
  return std::move(place->entry);
}

std::optional<LogEntry> SegmentLog::read(uint64_t index) const {
  auto place = placeOf(index);
  if (!place) return std::nullopt;
  if (place->entry.bytes != nullptr || place->bytes == 0) return std::move(place->entry);
  auto bytes = readAt(place->segment->fd, place->offset, place->bytes, place->segment->path);
  // Not these if the segment was used again meanwhile.
  if (XXH3_64bits(bytes.data(), bytes.size()) != place->sum) return std::nullopt;
  place->entry.bytes = std::make_shared<std::string>(std::move(bytes));
  return std::move(place->entry);
}

std::vector<LogEntry> SegmentLog::readRange(uint64_t firstIndex, size_t count,
                                            size_t bytesMax) const {
  std::vector<LogEntry> entries;
  for (size_t bytes = 0; entries.size() < count && bytes < bytesMax;) {
    const uint64_t index = firstIndex + entries.size();
    std::optional<LogEntry> entry;
    const auto failure = kj::runCatchingExceptions([&] {
      entry = read(index);
      if (!entry) entry = retained_.read(index);
    });
    if (failure != nullptr || !entry) break;
    bytes += bytesOf(*entry).size();
    entries.push_back(std::move(*entry));
  }
  return entries;
}

// ---- writing ----

void SegmentLog::append(uint64_t firstIndex, const std::vector<LogEntry>& entries) {
  for (std::span rest(entries); !rest.empty();) {
    size_t many = current_ != nullptr ? thatFit(rest) : 0;
    if (many == 0) {
      startSegment();
      many = thatFit(rest);
    }
    KJ_REQUIRE(many > 0, "a log entry is larger than a segment", firstIndex);
    write(firstIndex, rest.first(many));
    firstIndex += many;
    rest = rest.subspan(many);
  }
}

// How many of them the current segment still takes, as one record.
size_t SegmentLog::thatFit(std::span<const LogEntry> entries) const {
  size_t many = 0, bytes = 0;
  for (auto& entry : entries) {
    bytes += bytesOf(entry).size();
    if (at_ + logRecordBytes(many + 1, bytes) > options_.segmentBytes) break;
    ++many;
  }
  return many;
}

void SegmentLog::write(uint64_t firstIndex, std::span<const LogEntry> entries) {
  LogRecord record{.firstIndex = firstIndex, .entries = {}};
  for (auto& entry : entries) record.entries.push_back({entry.term, entry.kind, bytesOf(entry)});
  auto bytes = encodeLogRecord(record, current_->seed);
  uint64_t end = at_ + bytes.size();
  writeOn(current_->fd, at_, std::move(bytes), options_.segmentBytes, current_->path);
  std::lock_guard lock(mutex_);
  uint64_t offset = at_ + kLogRecordHeadBytes;
  for (auto& entry : entries) {
    auto content = bytesOf(entry);
    offset += kLogEntryHeadBytes;
    enter(firstIndex++, {.segment = current_,
                         .offset = offset,
                         .sum = XXH3_64bits(content.data(), content.size()),
                         .entry = entry,
                         .bytes = static_cast<uint32_t>(content.size())});
    offset += content.size();
  }
  at_ = end;
  current_->lastIndex = std::max(current_->lastIndex, firstIndex - 1);
}

void SegmentLog::sync() {
  if (current_ != nullptr) syncData(current_->fd, current_->path);
}

void SegmentLog::startSegment() {
  sync();
  takeFree();
  dropFolios(current_->fd);
  uint64_t seed = systemRandom();
  {
    std::lock_guard lock(mutex_);
    forget(*current_);
    current_->sequence = ++sequence_;
    current_->seed = seed;
    current_->lastIndex = 0;
  }
  writeAt(current_->fd, 0,
          encodeSegmentHead({.sequence = current_->sequence, .seed = current_->seed}),
          current_->path);
  at_ = kSegmentHeadBytes;
}

// Its entries are the oldest. mutex_ held.
void SegmentLog::forget(const Segment& segment) {
  while (!places_.empty() && places_.front().segment.get() == &segment) {
    if (recent_ == places_.size()) --recent_, recentBytes_ -= places_.front().bytes;
    places_.pop_front();
    ++firstIndex_;
  }
}

// Makes a free segment the current one; waits for a cut where there is none and no room for more.
void SegmentLog::takeFree() {
  for (;;) {
    std::unique_lock lock(mutex_);
    freeWhatIsCut();
    const auto freeOnes = std::ranges::count(segments_, true, &Segment::free);
    auto next = oldestFree();
    lock.unlock();
    if (freeOnes <= 2) options_.needsCut();
    if (next && retain(next)) continue;
    if (!next && segments_.size() < options_.segmentsMax &&
        kj::runCatchingExceptions([&] { makeSegment(); }) == nullptr)
      continue;
    if (next && next->sequence != 0) retained_.clear();  // a gap follows them
    lock.lock();
    if (!next) {
      cut_.wait_for(lock, kRoomPause, [&] { return oldestFree() != nullptr; });
    } else if (segments_.size() > options_.segmentsMax) {
      forget(*next);
      std::erase(segments_, next);
      lock.unlock();
      unlink(next->path.c_str());  // or it is there again after the next start
    } else {
      current_ = std::move(next);
      current_->free = false;
      return;
    }
  }
}

// Replaces a free segment by a new one, if other replicas need its entries. The new one comes
// first, so that a full disk never leaves the log with fewer segments.
bool SegmentLog::retain(const std::shared_ptr<Segment>& segment) {
  const auto isOlder = [&](const auto& other) {
    return other->lastIndex != 0 && other->sequence < segment->sequence;
  };
  if (segment->lastIndex == 0 || std::ranges::any_of(segments_, isOlder) ||
      !retained_.makeRoomFor(segment->lastIndex))
    return false;
  if (segments_.size() <= options_.segmentsMax &&
      kj::runCatchingExceptions([&] { makeSegment(); }) != nullptr)
    return false;
  LogTerms terms{.firstIndex = firstIndex_};
  for (size_t i = 0; i < places_.size() && places_[i].segment == segment; ++i)
    terms.extendTo({firstIndex_ + i, places_[i].entry.term});
  if (!retained_.add(segment->path, {segment->sequence, std::move(terms)})) return false;
  std::lock_guard lock(mutex_);
  forget(*segment);
  std::erase(segments_, segment);
  return true;
}

// mutex_ held.
std::shared_ptr<SegmentLog::Segment> SegmentLog::oldestFree() const {
  std::shared_ptr<Segment> oldest;
  for (auto& segment : segments_)
    if (segment->free && (!oldest || segment->sequence < oldest->sequence)) oldest = segment;
  return oldest;
}

void SegmentLog::cut(uint64_t appliedIndex) {
  std::lock_guard lock(mutex_);
  cutTo_ = std::max(cutTo_, appliedIndex);
  freeWhatIsCut();
}

// mutex_ held.
void SegmentLog::freeWhatIsCut() {
  for (auto& segment : segments_)
    if (segment != current_ && segment->lastIndex <= cutTo_) segment->free = true;
  cut_.notify_all();
}

}  // namespace trainfs::mds
