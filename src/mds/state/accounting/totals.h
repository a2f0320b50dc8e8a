// Reads directory totals, and says what each record adds to them. See docs/design/totals.md.
// No function here fails because of a corrupt record.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mds/state/model/records.h"
#include "mds/state/model/totals_record.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// The records that count: directory holds, inodes and hard links, in the order of their keys.
inline constexpr std::array<std::string_view, 3> kCountedPrefixes{"H", "I", "L"};
bool isCountedKey(std::string_view key);

// A count first erases all totals, and then reads the counted records. A record is part of the
// totals once the cursor has passed it.
class TotalsCursor {
 public:
  explicit TotalsCursor(const View& view) : next_(view.get(kTotalsCursorKey)) {}

  bool exists() const { return next_.has_value(); }
  bool isComplete() const { return next_ && next_->empty(); }
  // The totals of the records so far can be passed on.
  bool hasErased() const { return next_ && (next_->empty() || *next_ >= kCountedPrefixes.front()); }
  bool hasPassed(std::string_view key) const { return next_ && (next_->empty() || key < *next_); }
  std::string next() const { return next_.value_or(""); }

 private:
  std::optional<std::string> next_;
};

// What one counted record adds to the directory that it is in. A directory adds itself to itself.
struct Contribution {
  InodeId directory = kNoInode;  // none: it adds nothing
  DirectoryTotals totals = {};
  // Of a directory. If these change, its totals have to be passed on again.
  ShareId name = {};
  bool hidesSnapshots = false;
  friend bool operator==(const Contribution&, const Contribution&) = default;
};
Contribution contributionOf(const View& view, uint16_t mdt, std::string_view key);

// Nothing: the record is corrupt.
template <typename Record>
std::optional<Record> findTotals(const View& view, const TotalsKey& key) {
  const auto bytes = view.get(totalsKey(key));
  return bytes ? decodeTotals<Record>(*bytes) : Record{};
}

// As a walk would find them, so without a `.snapshots` that listings omit.
DirectoryTotals visibleTotals(const InodeRecord& directory, const TotalsRecord& record);
// Whether a name with that hash in a directory of this MDT is `.snapshots`.
bool namesSnapshots(const View& view, const ShareId& name);
// What the parent of a directory of this MDT should have of it.
PassedTotals totalsToPass(const View& view, InodeId directory, const TotalsRecord& record);

// The IDs in up to `most` keys of the kind of `first`, from that one up to before `end`.
std::vector<ShareId> totalsIds(const View& view, const TotalsKey& first, const ShareId& end,
                               size_t most);
// The lowest ID for the directories of an MDT, and the one that follows an ID.
constexpr ShareId firstShareOf(uint16_t mdt) {
  return {{uint64_t{mdt} << 48}, 0};
}
constexpr ShareId shareAfter(const ShareId& id) {
  return {id.first, id.second + 1};
}
inline constexpr ShareId kEndOfShares{{UINT64_MAX}, UINT64_MAX};

// For one other MDT, or the sum for all.
uint64_t shareDigest(const View& view, TotalsKey::Kind kind, uint16_t mdt);
uint64_t shareDigests(const View& view, TotalsKey::Kind kind);

}  // namespace trainfs::mds
