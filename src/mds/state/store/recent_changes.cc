#include "mds/state/store/recent_changes.h"

#include <algorithm>
#include <functional>

namespace trainfs::mds {

// The lowest byte is the kind.
uint64_t ReadSet::groupOf(std::string_view key) {
  const uint64_t hash = std::hash<std::string_view>{}(key.substr(0, kGroupBytes));
  return key.empty() ? 0 : (hash << 8) | static_cast<uint8_t>(key.front());
}

void ReadSet::addPrefix(std::string_view prefix) {
  if (prefix.empty())
    kinds_.set();
  else if (prefix.size() < kGroupBytes)
    kinds_.set(static_cast<uint8_t>(prefix.front()));
  else
    addKey(prefix);
}

void ReadSet::finish() {
  std::ranges::sort(groups_);
}

bool ReadSet::has(uint64_t group) const {
  return kinds_[static_cast<uint8_t>(group)] || std::ranges::binary_search(groups_, group);
}

void RecentChanges::record(std::string_view key) {
  const uint64_t position = recorded_;
  groups_[position % kChangesMax] = ReadSet::groupOf(key);
  recorded_ = position + 1;
}

bool RecentChanges::mayAffect(const ReadSet& set, uint64_t position) const {
  const uint64_t end = recorded_;
  if (end - position >= kChangesMax) return true;
  for (uint64_t at = position; at < end; ++at)
    if (set.has(groups_[at % kChangesMax])) return true;
  return recorded_ - position >= kChangesMax;  // the writer may have overwritten some meanwhile
}

}  // namespace trainfs::mds
