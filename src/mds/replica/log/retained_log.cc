#include "mds/replica/log/retained_log.h"

#include <fcntl.h>
#include <kj/debug.h>
#include <kj/io.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <filesystem>
#include <set>

#include "mds/base/durable_files.h"
#include "mds/replica/log/log_record.h"

namespace trainfs::mds {
namespace {

constexpr std::string_view kRetainedSuffix = ".retained";
constexpr size_t kCachedSegmentsMax = 4;  // one for each replica that catches up
constexpr int kDeletionsPerTrim = 256;    // the next checkpoint waits for them

std::set<uint64_t> listRetainedSequences(const std::string& directory) {
  std::set<uint64_t> sequences;
  for (const auto& entry : std::filesystem::directory_iterator(directory)) {
    const auto name = entry.path().filename().string();
    uint64_t sequence = 0;
    const auto parsed = std::from_chars(name.data(), name.data() + name.size(), sequence);
    if (parsed.ec == std::errc{} && parsed.ptr == kRetainedSuffix) sequences.insert(sequence);
  }
  return sequences;
}

struct RetainedFileStart {
  std::string bytes;
  uint64_t seed = 0;
};

RetainedFileStart readRetainedFile(const std::string& path, uint64_t sequence, size_t bytes) {
  int fd = -1;
  KJ_SYSCALL(fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC), path);
  const kj::AutoCloseFd closer(fd);
  RetainedFileStart start{.bytes = readAt(fd, 0, bytes, path)};
  KJ_REQUIRE(start.bytes.size() >= kSegmentHeadBytes, "a log segment is truncated", path);
  const auto head =
      decodeSegmentHead(std::string_view(start.bytes).substr(0, kSegmentHeadBytes), path);
  if (!head || head->sequence != sequence)
    kj::throwFatalException(KJ_EXCEPTION(FAILED, "a log segment has the wrong name", path));
  start.seed = head->seed;
  return start;
}

}  // namespace

std::string RetainedLog::pathOf(uint64_t sequence) const {
  return directory_ + "/" + std::to_string(sequence) + std::string(kRetainedSuffix);
}

// ---- reading ----

RetainedLog::Content RetainedLog::readContent(uint64_t sequence) const {
  const auto file = readRetainedFile(pathOf(sequence), sequence, segmentBytes_);
  Content content{.sequence = sequence};
  LogRecordReader reader(file.bytes, file.seed);
  for (auto record = reader.next(); record; record = reader.next()) {
    KJ_REQUIRE(!reader.skippedAt(), "a log segment is corrupt", pathOf(sequence));
    const bool follows = record->firstIndex >= content.firstIndex &&
                         record->firstIndex <= content.firstIndex + content.entries.size();
    if (!follows) content.firstIndex = record->firstIndex;
    content.entries.resize(record->firstIndex - content.firstIndex);
    for (const auto& entry : record->entries)
      content.entries.push_back(
          {.term = entry.term,
           .kind = entry.kind,
           .bytes = entry.bytes.empty() ? nullptr : std::make_shared<std::string>(entry.bytes)});
  }
  return content;
}

// A leader only appends. So if a segment starts with an earlier entry of the term of `next`, all
// entries between them have that term, and the rest of the segment need not be read.
// If the entry before `next` has another term, it may be one that was replaced by the segment's
// last record. The loss of that record would not show, so such a segment is not used.
std::optional<LogTerms> RetainedLog::readTerms(uint64_t sequence, LogPosition next) const {
  const auto start = readRetainedFile(pathOf(sequence), sequence, kSegmentPeekBytes);
  const auto first = peekFirstEntry(start.bytes, start.seed);
  if (first && first->term == next.term && first->index < next.index)
    return LogTerms{first->index, {{next.index - 1, next.term}}};
  const Content content = readContent(sequence);
  if (content.firstIndex + content.entries.size() < next.index) return std::nullopt;
  LogTerms terms{.firstIndex = std::min(content.firstIndex, next.index)};
  for (uint64_t index = content.firstIndex; index < next.index; ++index)
    terms.extendTo({index, content.entries[index - content.firstIndex].term});
  if (!terms.ends.empty() && terms.ends.back().term != next.term) return std::nullopt;
  return terms;
}

void RetainedLog::load(uint64_t nextSequence, LogPosition next) {
  auto sequences = listRetainedSequences(directory_);
  std::deque<Segment> found;
  for (uint64_t sequence = nextSequence - 1; sequences.contains(sequence); --sequence) {
    std::optional<LogTerms> terms;
    const auto failure = kj::runCatchingExceptions([&] { terms = readTerms(sequence, next); });
    if (failure != nullptr || !terms) break;
    if (!terms->ends.empty()) next = {terms->firstIndex, terms->ends.front().term};
    found.push_front({sequence, std::move(*terms)});
    sequences.erase(sequence);
  }
  if (!found.empty()) wantedFrom_ = 0;  // until a leader knows better
  {
    const MutexLock lock(mutex_);
    segments_ = std::move(found);
    dropped_.assign(sequences.begin(), sequences.end());
  }
  yieldSpace();
  updateLimit();
}

std::optional<LogEntry> RetainedLog::read(uint64_t index) const {
  std::shared_ptr<const Content> content;
  uint64_t sequence = 0;
  {
    const MutexLock lock(mutex_);
    const auto segment = std::ranges::upper_bound(segments_, index, {}, &Segment::endIndex);
    if (segment == segments_.end() || index < segment->terms.firstIndex) return std::nullopt;
    sequence = segment->sequence;
    for (const auto& each : cached_)
      if (each->sequence == sequence) content = each;
  }
  if (!content) {
    content = std::make_shared<Content>(readContent(sequence));
    const MutexLock lock(mutex_);
    if (cached_.size() == kCachedSegmentsMax) cached_.pop_front();
    if (!segments_.empty()) cached_.push_back(content);
  }
  if (index < content->firstIndex || index - content->firstIndex >= content->entries.size())
    return std::nullopt;
  return content->entries[index - content->firstIndex];
}

std::optional<uint64_t> RetainedLog::firstIndex() const {
  const MutexLock lock(mutex_);
  if (segments_.empty()) return std::nullopt;
  return segments_.front().terms.firstIndex;
}

std::optional<LogTerms> RetainedLog::terms() const {
  const MutexLock lock(mutex_);
  if (segments_.empty()) return std::nullopt;
  LogTerms all{.firstIndex = segments_.front().terms.firstIndex};
  for (const auto& segment : segments_)
    for (const auto& end : segment.terms.ends) all.extendTo(end);
  return all;
}

Retention RetainedLog::retention(uint64_t fromIndex) const {
  const MutexLock lock(mutex_);
  const auto first = std::ranges::upper_bound(segments_, fromIndex, {}, &Segment::endIndex);
  return {.bytes = static_cast<uint64_t>(segments_.end() - first) * segmentBytes_,
          .limitBytes = limitBytes_,
          .storeBytes = storeBytes_};
}

// ---- space ----

uint64_t RetainedLog::freeBytes() const {
  if (options_.freeBytes) return options_.freeBytes();
  struct statvfs disk{};
  if (statvfs(directory_.c_str(), &disk) != 0) return 0;
  return uint64_t{disk.f_bavail} * disk.f_frsize;
}

uint64_t RetainedLog::updateLimit() {
  uint64_t availableBytes = freeBytes();
  const uint64_t storeBytes = options_.storeBytes();
  const MutexLock lock(mutex_);
  availableBytes += (segments_.size() + dropped_.size()) * segmentBytes_;
  availableBytes -= std::min(availableBytes, options_.freeBytesMin);
  storeBytes_ = storeBytes;
  return limitBytes_ = std::min(
             {std::max(storeBytes, options_.leastBytes), options_.mostBytes, availableBytes / 2});
}

bool RetainedLog::makeRoomFor(uint64_t lastIndex) {
  if (lastIndex < wantedFrom_) return false;
  const uint64_t limitBytes = updateLimit();
  if (limitBytes < segmentBytes_) return false;
  dropBeyond(limitBytes - segmentBytes_);
  deleteOne();
  yieldSpace();
  return true;
}

// The rename need not be durable: after a power cut the segment is in the log again, or load()
// finds a gap.
bool RetainedLog::add(const std::string& path, Segment segment) {
  {
    const MutexLock lock(mutex_);
    std::erase(dropped_, segment.sequence);
  }
  if (std::rename(path.c_str(), pathOf(segment.sequence).c_str()) != 0) return false;
  const MutexLock lock(mutex_);
  while (!segments_.empty() && (segments_.back().sequence + 1 != segment.sequence ||
                                segments_.back().endIndex() != segment.terms.firstIndex))
    dropOldest();
  segments_.push_back(std::move(segment));
  return true;
}

void RetainedLog::dropOldest() {
  const uint64_t sequence = segments_.front().sequence;
  segments_.pop_front();
  dropped_.push_back(sequence);
  std::erase_if(cached_, [&](const auto& content) { return content->sequence <= sequence; });
}

void RetainedLog::dropBeyond(uint64_t limitBytes) {
  const MutexLock lock(mutex_);
  while (!segments_.empty() && (segments_.size() * segmentBytes_ > limitBytes ||
                                segments_.front().endIndex() <= wantedFrom_))
    dropOldest();
}

void RetainedLog::clear() {
  dropBeyond(0);
}

bool RetainedLog::deleteOne() {
  uint64_t sequence = 0;
  {
    const MutexLock lock(mutex_);
    if (dropped_.empty()) return false;
    sequence = dropped_.front();
    dropped_.pop_front();
  }
  unlink(pathOf(sequence).c_str());  // or the next start finds it
  return true;
}

void RetainedLog::trim() {
  dropBeyond(updateLimit());
  for (int count = 0; count < kDeletionsPerTrim; ++count)
    if (!deleteOne()) return;
}

void RetainedLog::yieldSpace() {
  const auto isEmpty = [this] {
    const MutexLock lock(mutex_);
    return segments_.empty() && dropped_.empty();
  };
  while (!isEmpty() && freeBytes() < options_.freeBytesMin) {
    if (deleteOne()) continue;
    const MutexLock lock(mutex_);
    if (!segments_.empty()) dropOldest();
  }
}

}  // namespace trainfs::mds
