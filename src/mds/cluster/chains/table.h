// The rows of the chain table as MDT0 has decided them, with an index by OST and a note of the rows
// that are not stored yet. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "trainfs/protocol/chain.h"

namespace trainfs::mds::chains {

// All rows must fit into one cluster map.
inline constexpr size_t kChainsMax = 131072;
// Of these, parity groups.
inline constexpr size_t kGroupsMax = kChainsMax / 4;

// The top byte of an ID: the copies of a chain, or the code of a parity group.
inline constexpr uint32_t kChainKinds = 256;
constexpr uint32_t kindOf(ChainId id) {
  return id.value / kChainsPerCopies;
}
constexpr ChainId firstOfKind(uint32_t kind) {
  return {kind * kChainsPerCopies};
}

class ChainTable {
 public:
  // A row that is in the store already.
  void load(ChainRow row);
  // nextId() will not return this ID or a lower one.
  void reserve(ChainId id);
  ChainId nextId(uint32_t kind) const { return {firstOfKind(kind).value + nextNumber_.at(kind)}; }
  bool isFull() const { return rows_.size() >= kChainsMax; }
  size_t groups() const { return groups_; }
  ChainRow& add(ChainRow row);

  // Null if there is no such chain. After changing the row, call changed().
  ChainRow* find(ChainId id);
  const ChainRow& at(ChainId id) const { return rows_.at(id.value); }
  void changed(const ChainRow& row);

  const std::map<uint32_t, ChainRow>& rows() const { return rows_; }  // by ID
  // The IDs of the chains of which the OST is a member.
  const std::set<uint32_t>& chainsOf(uint32_t ost) const;

  bool hasChanges() const { return !changed_.empty(); }
  // The rows that were added or changed since the last call, by ascending ID.
  std::vector<ChainRow> takeChanges();

 private:
  void index(const ChainRow& row);

  std::map<uint32_t, ChainRow> rows_;
  std::map<uint32_t, std::set<uint32_t>> chainsOf_;
  std::set<uint32_t> changed_;
  std::array<uint32_t, kChainKinds> nextNumber_{};  // by kind
  size_t groups_ = 0;
};

}  // namespace trainfs::mds::chains
