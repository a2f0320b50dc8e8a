#include "client/base/grant_table.h"

#include <cerrno>
#include <utility>

namespace trainfs::client {

namespace {

// Not counting pinned ones. As many as the entry table has names by default.
constexpr size_t kGrantsMax = size_t{2} << 20;

// A file has one grant. If neither covers the other, writes go first: their data could be lost.
bool mayReplacePinned(auth::Grant pinned, auth::Grant next) {
  static_assert(auth::kGrantWrite > auth::kGrantRead);
  return auth::accessOf(next) >= auth::accessOf(pinned);
}

}  // namespace

// Evicts by position in the hash table. Unlike LRU, that keeps a part of a data set that is too
// large and is read again and again.
void GrantTable::Shard::keepUnpinned(InodeId file, auth::Grant grant) {
  if (grant == 0) {
    others.erase(file);
    return;
  }
  while (others.size() >= kGrantsMax / kShards && !others.contains(file)) {
    const size_t bucket = hand++ % others.bucket_count();
    if (others.bucket_size(bucket) != 0) others.erase(InodeId(others.begin(bucket)->first));
  }
  others[file] = grant;
}

auth::Grant GrantTable::find(InodeId file) const {
  if (!used_.load(std::memory_order_acquire)) return 0;
  auto& shard = shardOf(file);
  const std::lock_guard lock(shard.mutex);
  if (const auto found = shard.pinned.find(file); found != shard.pinned.end())
    return found->second.grant;
  const auto found = shard.others.find(file);
  return found == shard.others.end() ? 0 : found->second;
}

void GrantTable::fetch(InodeId file, Fetched done) {
  std::unique_lock lock(fetchMutex_);
  const Source source = source_;
  if (!source) {
    lock.unlock();
    done(Errno(EACCES));
    return;
  }
  auto& waiting = fetching_[file];
  waiting.push_back(std::move(done));
  if (waiting.size() > 1) return;
  lock.unlock();
  source(file, [this, file](Result<auth::Grant> grant) {
    if (grant) add(file, *grant);
    std::unique_lock inner(fetchMutex_);
    auto callers = fetching_.extract(file);
    inner.unlock();
    Status status = Done{};
    if (!grant || *grant == 0) status = grant ? Errno(EACCES) : grant.error();
    for (const auto& caller : callers.mapped()) caller(status);
  });
}

void GrantTable::setSource(Source source) {
  const std::lock_guard lock(fetchMutex_);
  source_ = std::move(source);
}

void GrantTable::add(InodeId file, auth::Grant grant) {
  if (!used_.load(std::memory_order_acquire)) {
    if (grant == 0) return;
    used_.store(true, std::memory_order_release);
  }
  auto& shard = shardOf(file);
  const std::lock_guard lock(shard.mutex);
  const auto pinned = shard.pinned.find(file);
  if (pinned == shard.pinned.end())
    shard.keepUnpinned(file, grant);
  else if (mayReplacePinned(pinned->second.grant, grant))
    pinned->second.grant = grant;
}

void GrantTable::pin(InodeId file) {
  auto& shard = shardOf(file);
  const std::lock_guard lock(shard.mutex);
  auto& pinned = shard.pinned[file];
  ++pinned.pins;
  if (const auto known = shard.others.extract(file)) pinned.grant = known.mapped();
}

void GrantTable::unpin(InodeId file) {
  auto& shard = shardOf(file);
  const std::lock_guard lock(shard.mutex);
  const auto pinned = shard.pinned.find(file);
  if (pinned == shard.pinned.end() || --pinned->second.pins != 0) return;
  shard.keepUnpinned(file, pinned->second.grant);
  shard.pinned.erase(pinned);
}

void GrantTable::forget(uint16_t mdt) {
  for (auto& shard : shards_) {
    const std::lock_guard lock(shard.mutex);
    std::erase_if(shard.others, [mdt](const auto& each) { return each.first.birthMdt() == mdt; });
    for (auto& [file, pinned] : shard.pinned)
      if (file.birthMdt() == mdt) pinned.grant = 0;
  }
}

}  // namespace trainfs::client
