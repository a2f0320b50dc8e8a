#include "client/disk_cache/shards.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "client/disk_cache/cache_directory.h"

namespace trainfs::client::disk {

namespace {

constexpr uint64_t kTicksPerSecond = 1'000'000'000;

// Names are hashed, so a few shards are a fair sample of the whole cache.
constexpr size_t kSampleEntries = 1024;
constexpr size_t kVisitedEntriesMax = 16 * kSampleEntries;  // with the pinned ones
constexpr uint32_t kSampleShardsMax = 256;
constexpr size_t kVictimsMax = 8192;

void adjustUsage(Usage& usage, const Usage& before, const Usage& after) {
  for (const auto field : {&Usage::bytes, &Usage::entries, &Usage::pinnedBytes})
    usage.*field = usage.*field - std::min(usage.*field, before.*field) + after.*field;
}

}  // namespace

Usage usageOf(const struct stat& entry) {
  const uint64_t bytes = std::max(static_cast<uint64_t>(entry.st_blocks) * 512, kCacheBlockBytes);
  return {.bytes = bytes, .entries = 1, .pinnedBytes = isPinned(entry) ? bytes : 0};
}

// A crash between a write and setLastUse() leaves a real time.
uint64_t lastUseOf(const struct stat& entry) {
  const auto seconds = static_cast<uint64_t>(entry.st_mtim.tv_sec);
  if (seconds > kClockMax / kTicksPerSecond) return 0;
  return (seconds * kTicksPerSecond) + entry.st_mtim.tv_nsec;
}

void setLastUse(int entry, uint64_t time) {
  const std::array<timespec, 2> times = {timespec{0, UTIME_OMIT},
                                         timespec{static_cast<time_t>(time / kTicksPerSecond),
                                                  static_cast<long>(time % kTicksPerSecond)}};
  futimens(entry, times.data());
}

Shards::Shards(int entries, std::vector<Usage> usage, uint32_t nextShard,
               std::atomic<uint64_t>& evictedBytes)
    : entries_(entries),
      count_(usage.size()),
      evictedBytes_(evictedBytes),
      nextShard_(nextShard),
      usage_(std::move(usage)) {
  for (const auto& shard : usage_) adjustUsage(total_, {}, shard);
}

Usage Shards::total() const {
  const std::lock_guard guard(usageMutex_);
  return total_;
}

std::vector<Usage> Shards::perShard() const {
  const std::lock_guard guard(usageMutex_);
  return usage_;
}

void Shards::account(uint32_t shard, Usage before, Usage after) {
  const std::lock_guard guard(usageMutex_);
  const Usage old = usage_[shard];
  adjustUsage(usage_[shard], before, after);
  adjustUsage(total_, old, usage_[shard]);
}

void Shards::scan(uint32_t shard, const Visitor& visit) {
  const auto guard = lock(shard);
  Listing listing(entries_, shardName(shard).c_str());
  if (listing.descriptor() < 0 && errno != ENOENT) return;
  Usage found;
  while (const char* name = listing.next()) {
    struct stat entry{};
    if (fstatat(listing.descriptor(), name, &entry, AT_SYMLINK_NOFOLLOW) == 0 &&
        S_ISREG(entry.st_mode))
      adjustUsage(found, {}, visit(listing.descriptor(), name, entry));
  }
  account(shard, {UINT64_MAX, UINT64_MAX, UINT64_MAX}, found);
}

bool Shards::mayAdmit(uint64_t bytes, uint64_t evictBefore) const {
  return evictBefore > noVictimBefore_ || fits(bytes);
}

bool Shards::reserve(uint64_t bytes, uint64_t evictBefore, int searches) {
  const std::lock_guard guard(evictionMutex_);
  while (!fits(bytes)) {
    if (total().pinnedBytes + bytes > limitBytes_) return false;
    // A search also corrects the usage, which can make room without a victim.
    if (!evictOne(evictBefore, searches) && !fits(bytes)) return false;
  }
  reservedBytes_ += bytes;
  return true;
}

bool Shards::shrink() {
  const std::lock_guard guard(evictionMutex_);
  const Usage used = total();
  return used.bytes > std::max<uint64_t>(limitBytes_, used.pinnedBytes) && evictOne(kAnyEntry, 1);
}

// A sample without a victim is remembered, so that a full cache that is in use scans nothing.
bool Shards::evictOne(uint64_t evictBefore, int searches) {
  for (;;) {
    while (!victims_.empty() && victims_.back().lastUse < evictBefore) {
      const Victim victim = std::move(victims_.back());
      victims_.pop_back();
      searchAgain_ = true;
      noVictimBefore_ = 0;
      if (evict(victim)) return true;
    }
    const bool worthwhile = searchAgain_ || victims_.empty() || searches > 1;
    if (searches == 0 || !worthwhile) break;
    --searches;
    findVictims();
  }
  if (!victims_.empty() && !searchAgain_) noVictimBefore_ = victims_.back().lastUse;
  return false;
}

// Takes the oldest quarter of a sample.
void Shards::findVictims() {
  auto keepOldest = [this](size_t most) {
    std::ranges::sort(victims_, {}, &Victim::lastUse);
    victims_.resize(std::min({victims_.size(), most, kVictimsMax}));
  };
  victims_.clear();
  searchAgain_ = false;
  size_t seen = 0, visited = 0;
  for (uint32_t i = 0; i < std::min(count_, kSampleShardsMax); ++i) {
    if (seen >= kSampleEntries || visited >= kVisitedEntriesMax) break;
    const uint32_t shard = nextShard_;
    nextShard_ = (shard + 1) % count_;
    scan(shard, [&](int, const char* name, const struct stat& entry) {
      ++visited;
      if (!isPinned(entry)) {
        ++seen;
        victims_.push_back({lastUseOf(entry), shard, name});
        if (victims_.size() == 2 * kVictimsMax) keepOldest(kVictimsMax);
      }
      return usageOf(entry);
    });
  }
  keepOldest((seen + 3) / 4);
  std::ranges::reverse(victims_);
}

bool Shards::evict(const Victim& victim) {
  const auto path = shardName(victim.shard) + "/" + victim.name;
  const auto guard = lock(victim.shard);
  struct stat entry{};
  if (fstatat(entries_, path.c_str(), &entry, AT_SYMLINK_NOFOLLOW) != 0 || isPinned(entry) ||
      lastUseOf(entry) != victim.lastUse || unlinkat(entries_, path.c_str(), 0) != 0)
    return false;
  account(victim.shard, usageOf(entry), {});
  evictedBytes_ += usageOf(entry).bytes;
  return true;
}

}  // namespace trainfs::client::disk
