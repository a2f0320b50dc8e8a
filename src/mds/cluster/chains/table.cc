#include "mds/cluster/chains/table.h"

#include <algorithm>
#include <utility>

namespace trainfs::mds::chains {

void ChainTable::load(ChainRow row) {
  reserve(row.id);
  if (const ChainRow* replaced = find(row.id))
    for (const auto& member : replaced->members) chainsOf_[member.ost].erase(row.id.value);
  else if (row.isGroup())
    ++groups_;
  index(row);
  const uint32_t id = row.id.value;
  rows_[id] = std::move(row);
}

void ChainTable::reserve(ChainId id) {
  uint32_t& next = nextNumber_.at(kindOf(id));
  next = std::max(next, (id.value % kChainsPerCopies) + 1);
}

ChainRow& ChainTable::add(ChainRow row) {
  const uint32_t id = row.id.value;
  load(std::move(row));
  changed_.insert(id);
  return rows_.at(id);
}

ChainRow* ChainTable::find(ChainId id) {
  const auto found = rows_.find(id.value);
  return found == rows_.end() ? nullptr : &found->second;
}

void ChainTable::changed(const ChainRow& row) {
  index(row);
  changed_.insert(row.id.value);
}

const std::set<uint32_t>& ChainTable::chainsOf(uint32_t ost) const {
  static const std::set<uint32_t> kNone;
  const auto found = chainsOf_.find(ost);
  return found == chainsOf_.end() ? kNone : found->second;
}

std::vector<ChainRow> ChainTable::takeChanges() {
  std::vector<ChainRow> rows;
  for (const uint32_t id : std::exchange(changed_, {})) rows.push_back(rows_.at(id));
  return rows;
}

// A member that has just been removed is always in `former`.
void ChainTable::index(const ChainRow& row) {
  for (const uint32_t ost : row.former) chainsOf_[ost].erase(row.id.value);
  for (const auto& member : row.members) chainsOf_[member.ost].insert(row.id.value);
}

}  // namespace trainfs::mds::chains
