#include "mds/maintenance/buckets/shard_plan.h"

#include <algorithm>
#include <string_view>

#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {
namespace {

constexpr std::string_view kShardDigits = "0123456789";
constexpr size_t kShardDigitsMax = 18, kShardNumbersTriedMax = 16;
constexpr int64_t kShardDistanceMax = 64;

struct ShardName {
  std::string_view head, digits, tail;

  std::string withNumber(int64_t number, size_t width) const {
    auto middle = std::to_string(number);
    middle.insert(0, width - std::min(width, middle.size()), '0');
    return std::string(head) + middle + std::string(tail);
  }
};

// kNameIsElsewhere: another MDT would have that name.
Result<ShardNeighbours::Shard> findShard(const View& view, const ShardNeighbours& of,
                                         const std::string& name) {
  if (!checkName(name)) return Errno(ENOENT);
  const auto directory = loadDirectory(view, of.directory, name);
  if (!directory) return directory.error();
  const auto entry = findEntry(view, *directory, name);
  if (!entry) return Errno(ENOENT);
  const auto file = findIntactInode(view, entry->record.inode);
  const auto record = findOrigin(view, entry->record.inode);
  if (!file || !file->isRegular() || !record || record->origin.bucket != of.bucket)
    return Errno(ENOENT);
  return ShardNeighbours::Shard{entry->record.inode, file->attributes.sizeBytes, isReleased(*file)};
}

std::vector<ShardNeighbours::Shard> listShards(const View& view, const ShardNeighbours& of,
                                               const ShardName& name, int64_t direction) {
  std::vector<ShardNeighbours::Shard> shards;
  const int64_t start = std::stoll(std::string(name.digits));
  for (int64_t distance = 1; distance <= kShardDistanceMax; ++distance) {
    const int64_t number = start + (direction * distance);
    if (number < 0 || shards.size() == ShardNeighbours::kEachSideMax) break;
    auto shard = findShard(view, of, name.withNumber(number, name.digits.size()));
    // The name before 10 has 09 or 9.
    if (!shard && name.digits.front() != '0')
      if (const auto other = findShard(view, of, name.withNumber(number, 0))) shard = other;
    if (shard) shards.push_back(*shard);
    if (!shard && shard.errnoOrZero() != kNameIsElsewhere) break;
  }
  return shards;
}

}  // namespace

// A name can have several numbers, as in 00007-of-00100.mp4. The last with a predecessor counts.
ShardNeighbours findShardNeighbours(const View& view, InodeId file) {
  const auto stored = findIntactInode(view, file);
  const auto record = findOrigin(view, file);
  if (!stored || !record) return {};
  const auto entry = entryAt(view, {stored->parent, EntryPlace::fromCookie(stored->place)});
  if (!entry) return {};
  ShardNeighbours found{stored->parent, record->origin.bucket, {}, {}};
  const std::string_view whole = parseEntryKey(entry->key).name;
  std::string_view head = whole;
  for (size_t tried = 0; tried < kShardNumbersTriedMax && found.before.empty(); ++tried) {
    const size_t last = head.find_last_of(kShardDigits);
    if (last == std::string_view::npos) break;
    head = head.substr(0, head.find_last_not_of(kShardDigits, last) + 1);
    const ShardName name{head, whole.substr(head.size(), last + 1 - head.size()),
                         whole.substr(last + 1)};
    if (name.digits.size() > kShardDigitsMax) continue;
    found.before = listShards(view, found, name, -1);
    if (!found.before.empty()) found.after = listShards(view, found, name, 1);
  }
  return found;
}

void ShardPlan::noteRead(InodeId directory, InodeId file, kj::TimePoint now) {
  if (reads_.size() >= kDirectoriesMax && !reads_.contains(directory)) {
    const auto isOlder = [](const auto& one, const auto& other) {
      return one.second.back().at < other.second.back().at;
    };
    reads_.erase(std::ranges::min_element(reads_, isOlder));
  }
  auto& reads = reads_[directory];
  std::erase_if(reads, [file](const Read& read) { return read.file == file; });
  if (reads.size() == kReadsPerDirectoryMax) reads.erase(reads.begin());
  reads.push_back({file, now});
  unread_.erase(file);
  if (reads.size() > 1 && waiting_.size() < kWaitingMax) waiting_.insert(file);
}

void ShardPlan::noteUse(InodeId file, kj::TimePoint now) {
  if (const auto found = unread_.find(file); found != unread_.end())
    noteRead(found->second, file, now);
}

std::optional<InodeId> ShardPlan::takeRead() {
  if (waiting_.empty()) return std::nullopt;
  return waiting_.extract(waiting_.begin()).value();
}

bool ShardPlan::wasRead(InodeId directory, InodeId file, kj::TimePoint now) const {
  const auto found = reads_.find(directory);
  return found != reads_.end() && std::ranges::any_of(found->second, [&](const Read& read) {
           return read.file == file && now < read.at + kLifetime;
         });
}

// The read of a prefetched file may be reported late. Until then it continues a sequence, but earns
// nothing.
std::vector<InodeId> ShardPlan::choose(const ShardNeighbours& neighbours, kj::TimePoint now) {
  size_t predecessors = 0, ahead = 0;
  for (const auto& shard : neighbours.before) {
    const bool isRead = wasRead(neighbours.directory, shard.inode, now);
    if (!isRead && !unread_.contains(shard.inode)) break;
    ++predecessors;
    ahead += isRead ? 1 : 0;
  }
  std::vector<InodeId> files;
  if (predecessors < kPredecessorsNeeded) return files;
  uint64_t leftBytes = kAheadBytesMax;
  for (size_t i = 0; i < std::min(ahead, neighbours.after.size()); ++i) {
    const auto& shard = neighbours.after[i];
    if (shard.sizeBytes > leftBytes) break;
    leftBytes -= shard.sizeBytes;
    if (!shard.released) continue;
    files.push_back(shard.inode);
    if (unread_.emplace(shard.inode, neighbours.directory).second) chosen_.push_back(shard.inode);
  }
  for (; chosen_.size() > kUnreadMax; chosen_.pop_front()) unread_.erase(chosen_.front());
  return files;
}

}  // namespace trainfs::mds
