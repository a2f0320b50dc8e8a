#include "client/base/grant_table.h"

#include <cerrno>
#include <utility>

namespace trainfs::client {

namespace {

// Not counting pinned ones. As many as the entry table has names by default.
constexpr size_t kGrantsMax = size_t{2} << 20;
constexpr size_t kObjectGrantsMax = size_t{1} << 20;

// A file has one grant. If neither covers the other, writes go first: their data could be lost.
bool mayReplacePinned(auth::Grant pinned, auth::Grant next) {
  static_assert(auth::kGrantWrite > auth::kGrantRead);
  return auth::accessOf(next) >= auth::accessOf(pinned);
}

// Evicts by position in the hash table. Unlike LRU, that keeps a part of a data set that is too
// large and is read again and again.
template <typename Map>
void keepGrant(Map& grants, size_t most, size_t& hand, typename Map::key_type key,
               auth::Grant grant) {
  if (grant == 0) {
    grants.erase(key);
    return;
  }
  while (grants.size() >= most && !grants.contains(key)) {
    const size_t bucket = hand++ % grants.bucket_count();
    if (grants.bucket_size(bucket) != 0) grants.erase(grants.find(grants.begin(bucket)->first));
  }
  grants[key] = grant;
}

}  // namespace

auth::Grant GrantTable::Shard::fileGrant(InodeId file) const {
  if (const auto found = pinned.find(file); found != pinned.end()) return found->second.grant;
  const auto found = others.find(file);
  return found == others.end() ? 0 : found->second;
}

auth::Grant GrantTable::find(InodeId file) const {
  if (!used_.load(std::memory_order_acquire)) return 0;
  auto& shard = shardOf(file);
  const std::lock_guard lock(shard.mutex);
  return shard.fileGrant(file);
}

auth::Grant GrantTable::find(const ObjectId& object, uint8_t anyOf) const {
  if (!used_.load(std::memory_order_acquire)) return 0;
  const bool writes = anyOf == auth::kGrantWrite;
  auto& shard = shardOf(object.inode);
  const std::lock_guard lock(shard.mutex);
  if (!writes || !hasEras_[object.inode.birthMdt() % kMdtsMax]) {
    const auth::Grant ofFile = shard.fileGrant(object.inode);
    if (writes || (auth::accessOf(ofFile) & anyOf) != 0) return ofFile;
  }
  const auto found = shard.objects.find(
      {object.inode, object.generation, writes ? auth::kGrantWrite : auth::kGrantRead});
  return found == shard.objects.end() ? 0 : found->second;
}

void GrantTable::fetchObjects(const auth::ObjectAccess& wanted, Fetched done) {
  std::unique_lock lock(fetchMutex_);
  const Source source = source_;
  if (!source) {
    lock.unlock();
    done(Errno(EACCES));
    return;
  }
  auto& waiting = fetching_[wanted];
  waiting.push_back(std::move(done));
  if (waiting.size() > 1) return;
  lock.unlock();
  source(wanted, [this, wanted](Result<FetchedGrants> grants) {
    if (grants) {
      add(wanted.inode, grants->file);
      addObjects(wanted, grants->objects);
    }
    std::unique_lock inner(fetchMutex_);
    auto callers = fetching_.extract(wanted);
    inner.unlock();
    Status status = Done{};
    if (!grants || (grants->file == 0 && grants->objects == 0))
      status = grants ? Errno(EACCES) : grants.error();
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
    keepGrant(shard.others, kGrantsMax / kShards, shard.hand, file, grant);
  else if (mayReplacePinned(pinned->second.grant, grant))
    pinned->second.grant = grant;
}

void GrantTable::addObjects(const auth::ObjectAccess& objects, auth::Grant grant) {
  auto& shard = shardOf(objects.inode);
  const std::lock_guard lock(shard.mutex);
  keepGrant(shard.objects, kObjectGrantsMax / kShards, shard.objectsHand, objects, grant);
  if (grant == 0) return;
  used_.store(true, std::memory_order_release);
  if (objects.access == auth::kGrantWrite) hasEras_[objects.inode.birthMdt() % kMdtsMax] = true;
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
  keepGrant(shard.others, kGrantsMax / kShards, shard.hand, file, pinned->second.grant);
  shard.pinned.erase(pinned);
}

void GrantTable::forget(uint16_t mdt) {
  hasEras_[mdt % kMdtsMax] = false;
  for (auto& shard : shards_) {
    const std::lock_guard lock(shard.mutex);
    std::erase_if(shard.others, [mdt](const auto& each) { return each.first.birthMdt() == mdt; });
    std::erase_if(shard.objects,
                  [mdt](const auto& each) { return each.first.inode.birthMdt() == mdt; });
    for (auto& [file, pinned] : shard.pinned)
      if (file.birthMdt() == mdt) pinned.grant = 0;
  }
}

}  // namespace trainfs::client
