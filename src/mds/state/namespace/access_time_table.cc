#include "mds/state/namespace/access_time_table.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "mds/state/model/records.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {

std::optional<AccessEntry> AccessEntry::of(InodeId inode, Time time) {
  const auto seconds = static_cast<uint64_t>(time.seconds);
  if (seconds >= UINT64_MAX / kNanosecondsPerSecond) return std::nullopt;
  return AccessEntry{inode, (seconds * kNanosecondsPerSecond) + time.nanoseconds};
}

Time AccessEntry::time() const {
  return {static_cast<int64_t>(nanoseconds / kNanosecondsPerSecond),
          static_cast<uint32_t>(nanoseconds % kNanosecondsPerSecond)};
}

Attributes AccessTimeReader::current(Attributes stored) {
  if (!S_ISREG(stored.mode)) return stored;
  if (const auto entry = table_.find(stored.inode)) {
    Reader value(std::string_view(entry->value.data(), kAccessTimeTable.valueBytes));
    stored.atime = std::max(stored.atime, AccessEntry{stored.inode, value.get<uint64_t>()}.time());
  }
  return stored;
}

void putAccessTimes(Txn& txn, AccessEntries entries) {
  // Of several times for one file, the latest counts.
  std::ranges::sort(entries, {}, &AccessEntry::nanoseconds);
  TableEntries encoded;
  encoded.reserve(entries.size());
  for (const auto& entry : entries)
    encoded.push_back(TableEntry::of(entry.inode, Writer().put(entry.nanoseconds).take()));
  putInTable(txn, kAccessTimeTable, std::move(encoded));
}

void eraseAccessTime(Txn& txn, const Attributes& inode) {
  if (S_ISREG(inode.mode)) eraseFromTable(txn, kAccessTimeTable, inode.inode);
}

}  // namespace trainfs::mds
