// Checks the directory totals of one MDT against its other records, in constant memory. Each
// amount is stored in two places: where it comes from and where it is added. The check sums the
// first and subtracts the second, with a pseudo-random weight for each directory and counter.
#pragma once

#include <cstdint>
#include <string_view>

#include "mds/state/accounting/totals.h"

namespace trainfs::mds {

class TotalsCheck {
 public:
  explicit TotalsCheck(const View& view);

  // Takes every record of the store once, in any order.
  void visit(std::string_view key, std::string_view value);
  bool isConsistent() const { return !isWrong_ && balance_ == 0; }

 private:
  // These return false if the record is wrong by itself.
  bool visitTotals(const TotalsKey& key, std::string_view value);
  bool visitDirectory(InodeId directory, std::string_view value);
  bool visitOutgoing(const ShareId& id, std::string_view value);
  bool visitIncoming(const TotalsKey& key, std::string_view value);
  void add(const ShareId& to, const DirectoryTotals& totals);
  void addDigest(TotalsKey::Kind kind, uint16_t mdt, uint64_t digest);

  const View& view_;
  const TotalsCursor cursor_;
  const uint16_t mdt_;
  uint64_t balance_ = 0;
  bool isWrong_ = false;
};

}  // namespace trainfs::mds
