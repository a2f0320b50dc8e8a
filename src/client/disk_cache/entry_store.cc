#include "client/disk_cache/entry_store.h"

#include <fcntl.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

namespace trainfs::client::disk {

namespace {

constexpr int kOpenEntry = O_NOFOLLOW | O_NONBLOCK | O_NOATIME | O_CLOEXEC;
constexpr std::chrono::seconds kSaveInterval{5};
// A warm-up fails if it finds no room, so it looks at more entries than a read does.
constexpr int kWarmupSearches = 4;

using EntryHead = std::array<char, kDataOffsetMax>;  // all that precedes the data

void addMissing(FileRange& missing, FileRange more) {
  if (missing.lengthBytes == 0) missing.offsetBytes = more.offsetBytes;
  missing.lengthBytes = more.endBytes() - missing.offsetBytes;
}

uint64_t storedChecksum(std::string_view head, uint64_t block) {
  uint64_t checksum = 0;
  const uint64_t at = EntryFormat::checksumOffset(block);
  if (at + sizeof checksum <= head.size()) std::memcpy(&checksum, &head[at], sizeof checksum);
  return checksum;
}

Status writeVector(int file, std::initializer_list<iovec> parts, uint64_t offset) {
  size_t bytes = 0;
  for (const auto& part : parts) bytes += part.iov_len;
  const ssize_t written = pwritev(file, parts.begin(), parts.size(), offset);
  if (written == static_cast<ssize_t>(bytes)) return Done{};
  return Errno(written < 0 && errno != EDQUOT ? errno : ENOSPC);
}

iovec vectorOf(const void* data, size_t bytes) {
  return {const_cast<void*>(data), bytes};
}

uint64_t usableBytes(const CacheDirectory& directory, const Shards& shards) {
  const auto limit = directory.limitBytes(shards.total().bytes);
  return limit ? *limit : 0;
}

}  // namespace

// The part of a range that lies in one entry.
struct EntryStore::Part {
  EntryFormat format;
  EntryPath place;
  FileRange range;  // in the file

  uint64_t offsetInData() const { return range.offsetBytes % kChunkBytes; }
  uint64_t firstBlock() const { return offsetInData() / kCacheBlockBytes; }
  bool isWhole() const { return range.lengthBytes == format.dataBytes(); }
};

EntryStore::EntryStore(CacheDirectory directory, std::shared_ptr<CacheCounters> counters)
    : EntryStore(directory, directory.takeState(), std::move(counters)) {}

EntryStore::EntryStore(CacheDirectory& directory, SavedState state,
                       std::shared_ptr<CacheCounters> counters)
    : counters_(std::move(counters)),
      directory_(std::move(directory)),
      fileSystem_(state.fileSystem),
      shards_(directory_.entries(), std::move(state.shards), state.nextShard,
              counters_->evictedBytes),
      reuse_(std::max(usableBytes(directory_, shards_), capacityBytes() / 16), state.clock,
             state.samples),
      uncounted_(state.exact ? 0 : shards_.count()) {
  shards_.setLimit(usableBytes(directory_, shards_));
}

EntryStore::Part EntryStore::partAt(const FileVersion& file, FileRange range,
                                    uint64_t offset) const {
  const uint64_t chunk = offset / kChunkBytes;
  const uint64_t end = std::min(range.endBytes(), (chunk + 1) * kChunkBytes);
  return {{file, chunk}, entryPath(file.inode, chunk, shards_.count()), {offset, end - offset}};
}

// ---- reading ----

EntryStore::Loaded EntryStore::load(const FileVersion& file, FileRange range, std::byte* into,
                                    Purpose purpose) {
  using Access = ReuseTracker::Access;
  // First, so that all that a warm-up uses is newer than its start.
  if (purpose == Purpose::kWarmup) reuse_.note(file, range, Access::kWarmup);
  Loaded loaded;
  for (uint64_t at = range.offsetBytes; at < range.endBytes();) {
    const Part part = partAt(file, range, at);
    loadPart(part, into + (at - range.offsetBytes), purpose, loaded);
    at = part.range.endBytes();
  }
  if (purpose == Purpose::kRead)
    reuse_.note(file, range, loaded.missing.lengthBytes == 0 ? Access::kHit : Access::kMiss);
  changed_ = true;
  return loaded;
}

// Takes no lock. A writer stores checksums after their data, and this reads them before it.
void EntryStore::loadPart(const Part& part, std::byte* into, Purpose purpose, Loaded& loaded) {
  const Descriptor entry(
      openat(directory_.entries(), part.place.path.c_str(), O_RDONLY | kOpenEntry));
  struct stat status{};
  if (!entry || fstat(*entry, &status) != 0) {
    if (errno != ENOENT) ++counters_->ioErrors;
    return addMissing(loaded.missing, part.range);
  }
  if (!part.isWhole()) posix_fadvise(*entry, 0, 0, POSIX_FADV_RANDOM);
  EntryHead head;
  const auto headBytes = static_cast<ssize_t>(part.format.dataOffset());
  const std::array both = {vectorOf(head.data(), headBytes),
                           vectorOf(into, part.range.lengthBytes)};
  const bool adjacent = part.offsetInData() == 0;
  const ssize_t got = preadv(*entry, both.data(), adjacent ? 2 : 1, 0);
  const std::string_view found(head.data(), std::clamp<ssize_t>(got, 0, headBytes));
  const auto match = part.format.compare(found);
  ssize_t dataBytes = got - static_cast<ssize_t>(found.size());
  if (match == EntryFormat::Match::kSame && !adjacent)
    dataBytes = pread(*entry, into, part.range.lengthBytes, headBytes + part.offsetInData());

  if (dataBytes < 0) ++counters_->ioErrors;
  if (match == EntryFormat::Match::kCorrupt) ++counters_->checksumErrors;
  if (dataBytes < 0 || match != EntryFormat::Match::kSame) {
    loaded.repairs = true;
    return addMissing(loaded.missing, part.range);
  }
  verify(part, found, {into, static_cast<size_t>(dataBytes)}, loaded);
  loaded.repairs |= isPinned(status);
  // Each update dirties the inode, and eviction does not need the exact time.
  const uint64_t now = reuse_.now();
  const uint64_t lastUse = lastUseOf(status);
  if (purpose == Purpose::kWarmup || lastUse + (shards_.limitBytes() / 32) < now)
    setLastUse(*entry, now);
}

// `data` is shorter than the part if the entry's file is.
void EntryStore::verify(const Part& part, std::string_view head, std::span<const std::byte> data,
                        Loaded& loaded) {
  bool corrupt = false;
  for (uint64_t at = 0; at < part.range.lengthBytes; at += kCacheBlockBytes) {
    const uint64_t block = part.firstBlock() + (at / kCacheBlockBytes);
    const uint64_t bytes = std::min(kCacheBlockBytes, part.range.lengthBytes - at);
    const uint64_t stored = storedChecksum(head, block);
    const bool present = stored != 0 && at + bytes <= data.size();
    if (present && stored == part.format.checksum(block, data.subspan(at, bytes))) continue;
    corrupt |= present;
    addMissing(loaded.missing, {part.range.offsetBytes + at, bytes});
  }
  if (corrupt) ++counters_->checksumErrors;
  loaded.repairs |= corrupt;
}

EntryStore::Presence EntryStore::query(const FileVersion& file, uint64_t chunk) {
  const Part part = partAt(file, {0, file.sizeBytes}, chunk * kChunkBytes);
  const Descriptor entry(
      openat(directory_.entries(), part.place.path.c_str(), O_RDONLY | kOpenEntry));
  struct stat status{};
  if (!entry || fstat(*entry, &status) != 0) return {};
  posix_fadvise(*entry, 0, 0, POSIX_FADV_RANDOM);
  EntryHead head;
  const ssize_t got = pread(*entry, head.data(), part.format.dataOffset(), 0);
  const std::string_view found(head.data(), std::max<ssize_t>(got, 0));
  if (part.format.compare(found) != EntryFormat::Match::kSame) return {};
  Presence presence{.pinned = isPinned(status)};
  for (uint64_t at = 0; at < part.format.dataBytes(); at += kCacheBlockBytes)
    if (storedChecksum(found, at / kCacheBlockBytes) != 0)
      presence.bytes += std::min(kCacheBlockBytes, part.format.dataBytes() - at);
  return presence;
}

// ---- writing ----

Status EntryStore::store(const FileVersion& file, FileRange range, const std::byte* data,
                         uint64_t evictBefore, Purpose purpose) {
  for (uint64_t at = range.offsetBytes; at < range.endBytes();) {
    const Part part = partAt(file, range, at);
    const uint64_t bytes = roundUpToAllocation(part.format.dataOffset() + part.range.lengthBytes);
    if (!shards_.reserve(bytes, evictBefore, purpose == Purpose::kWarmup ? kWarmupSearches : 1))
      return Errno(ENOSPC);
    auto stored = storePart(part, data + (at - range.offsetBytes));
    shards_.release(bytes);
    changed_ = true;
    if (stored.errnoOrZero() == ENOSPC)
      shards_.setLimit(std::min(shards_.limitBytes(), shards_.total().bytes));
    else if (!stored)
      ++counters_->ioErrors;
    if (!stored) return stored;
    counters_->storedBytes += part.range.lengthBytes;
    at = part.range.endBytes();
  }
  return Done{};
}

Status EntryStore::storePart(const Part& part, const std::byte* data) {
  const int entries = directory_.entries();
  auto openWith = [&](int flags) {
    return openat(entries, part.place.path.c_str(), O_RDWR | kOpenEntry | flags, kEntryMode);
  };
  const auto guard = shards_.lock(part.place.shard);
  int opened = openWith(O_CREAT | O_EXCL);
  if (opened < 0 && errno == ENOENT &&
      mkdirat(entries, shardName(part.place.shard).c_str(), 0700) == 0)
    opened = openWith(O_CREAT | O_EXCL);
  const bool existed = opened < 0 && errno == EEXIST;
  const Descriptor entry(existed ? openWith(0) : opened);
  if (!entry) return Errno(errno == EDQUOT ? ENOSPC : errno);

  struct stat status{};
  Usage before;
  bool fresh = !existed;
  if (existed) {
    if (fstat(*entry, &status) != 0) return Errno(errno);
    before = usageOf(status);
    std::array<char, kEntryHeaderBytes> header{};
    fresh = pread(*entry, header.data(), header.size(), 0) != kEntryHeaderBytes ||
            std::string_view(header.data(), header.size()) != part.format.header();
    // The file itself stays, and with it the pin.
    if (fresh && ftruncate(*entry, 0) != 0) return Errno(errno);
  }
  auto written = writeEntry(part, *entry, fresh, data);
  setLastUse(*entry, reuse_.now());
  if (fstat(*entry, &status) == 0) shards_.account(part.place.shard, before, usageOf(status));
  return written;
}

Status EntryStore::writeEntry(const Part& part, int entry, bool fresh, const std::byte* data) {
  const auto& format = part.format;
  const uint64_t bytes = part.range.lengthBytes;
  std::string head(format.header());
  head.resize(format.dataOffset());
  const uint64_t first = EntryFormat::checksumOffset(part.firstBlock());
  for (uint64_t i = 0; i < blocksIn(bytes); ++i) {
    const uint64_t at = i * kCacheBlockBytes;
    const uint64_t checksum =
        format.checksum(part.firstBlock() + i, {data + at, std::min(kCacheBlockBytes, bytes - at)});
    std::memcpy(&head[first + (i * sizeof checksum)], &checksum, sizeof checksum);
  }
  if (fresh && part.isWhole())
    return writeVector(entry, {vectorOf(head.data(), head.size()), vectorOf(data, bytes)}, 0);
  if (fresh) {
    auto begun = writeVector(entry, {vectorOf(head.data(), kEntryHeaderBytes)}, 0);
    if (!begun) return begun;
    // XFS allocates beyond the end of a file that grows by writes.
    if (ftruncate(entry, head.size() + format.dataBytes()) != 0) return Errno(errno);
  }
  auto written = writeVector(entry, {vectorOf(data, bytes)}, head.size() + part.offsetInData());
  if (!written) return written;
  return writeVector(entry, {vectorOf(&head[first], blocksIn(bytes) * sizeof(uint64_t))}, first);
}

// ---- pins and removal ----

Result<uint64_t> EntryStore::setPinned(InodeId inode, uint64_t chunk, bool pinned) {
  const auto place = entryPath(inode, chunk, shards_.count());
  const auto guard = shards_.lock(place.shard);
  const Descriptor entry(openat(directory_.entries(), place.path.c_str(), O_RDONLY | kOpenEntry));
  struct stat status{};
  if (!entry || fstat(*entry, &status) != 0) return Errno(errno);
  if (isPinned(status) == pinned) return uint64_t{0};
  const Usage before = usageOf(status);
  status.st_mode = pinned ? kPinnedMode : kEntryMode;
  if (fchmod(*entry, status.st_mode) != 0) return Errno(errno);
  shards_.account(place.shard, before, usageOf(status));
  changed_ = true;
  return before.bytes;
}

Result<uint64_t> EntryStore::drop(InodeId inode, uint64_t chunk, bool evenIfPinned) {
  const auto place = entryPath(inode, chunk, shards_.count());
  const auto guard = shards_.lock(place.shard);
  struct stat status{};
  if (fstatat(directory_.entries(), place.path.c_str(), &status, AT_SYMLINK_NOFOLLOW) != 0)
    return Errno(errno);
  if (isPinned(status) && !evenIfPinned) return Errno(EPERM);
  if (unlinkat(directory_.entries(), place.path.c_str(), 0) != 0) return Errno(errno);
  shards_.account(place.shard, usageOf(status), {});
  changed_ = true;
  return usageOf(status).bytes;
}

uint64_t EntryStore::unpinShard(uint32_t shard) {
  uint64_t bytes = 0;
  shards_.scan(shard, [&](int directory, const char* name, const struct stat& entry) {
    Usage usage = usageOf(entry);
    if (isPinned(entry) && fchmodat(directory, name, kEntryMode, 0) == 0)
      bytes += std::exchange(usage.pinnedBytes, 0);
    return usage;
  });
  changed_ = true;
  return bytes;
}

uint64_t EntryStore::dropShard(uint32_t shard) {
  uint64_t bytes = 0;
  shards_.scan(shard, [&](int directory, const char* name, const struct stat& entry) {
    if (unlinkat(directory, name, 0) != 0) return usageOf(entry);
    bytes += usageOf(entry).bytes;
    return Usage{};
  });
  changed_ = true;
  return bytes;
}

// ---- upkeep ----

Result<bool> EntryStore::maintain(std::chrono::milliseconds budget) {
  using Clock = std::chrono::steady_clock;
  const auto limit = directory_.limitBytes(shards_.total().bytes);
  if (!limit) return limit.error();
  shards_.setLimit(*limit);
  if (changed_ && Clock::now() >= nextSave_)
    if (auto saved = save(false); !saved) return saved.error();
  const auto deadline = Clock::now() + budget;
  if (directory_.removeDiscarded(deadline)) return true;
  while (Clock::now() < deadline) {
    if (uncounted_ != 0)
      shards_.scan(--uncounted_,
                   [](int, const char*, const struct stat& entry) { return usageOf(entry); });
    else if (!shards_.shrink())
      return false;
    changed_ = true;
  }
  return true;
}

// A full disk still serves hits, so it is no failure.
Status EntryStore::save(bool last) {
  changed_ = false;
  nextSave_ = std::chrono::steady_clock::now() + kSaveInterval;
  SavedState state{.fileSystem = fileSystem_,
                   .exact = last && uncounted_ == 0,
                   .nextShard = shards_.nextShard(),
                   .shards = shards_.perShard(),
                   .samples = reuse_.samples()};
  state.clock = reuse_.now();  // after the samples, none of which may be later
  auto saved = directory_.save(state);
  if (saved.errnoOrZero() == ENOSPC || saved.errnoOrZero() == EDQUOT) return Done{};
  return saved;
}

}  // namespace trainfs::client::disk
