#include "mds/maintenance/fsck/totals_check.h"

#include <xxhash.h>

#include <array>

#include "mds/state/namespace/namespace.h"
#include "striping/directory_stripes.h"

namespace trainfs::mds {
namespace {

// Stands for `below` or `snapshots` of a directory of this MDT. No name has such a hash.
ShareId childrenSlot(InodeId directory, bool isSnapshots) {
  return {directory, striping::kNameHashEnd + (isSnapshots ? 1 : 0)};
}

// It is odd, so that no single difference vanishes in the product.
uint64_t totalsWeight(uint64_t first, uint64_t second, uint64_t third) {
  const std::array words{first, second, third};
  return XXH3_64bits(words.data(), sizeof words) | 1U;
}

}  // namespace

TotalsCheck::TotalsCheck(const View& view) : view_(view), cursor_(view), mdt_(mdtIndex(view)) {
  isWrong_ = !cursor_.exists() && featureLevels(view).level >= kLevelScale;
}

void TotalsCheck::visit(std::string_view key, std::string_view value) {
  if (key.starts_with(kTotalsPrefix)) {
    if (cursor_.exists() && !cursor_.hasErased()) return;
    const auto parsed = parseTotalsKey(key);
    if (!cursor_.exists() || !parsed || !visitTotals(*parsed, value)) isWrong_ = true;
  } else if (isCountedKey(key) && cursor_.hasPassed(key)) {
    const auto contribution = contributionOf(view_, mdt_, key);
    if (contribution.directory != kNoInode) add({contribution.directory, 0}, contribution.totals);
  }
}

bool TotalsCheck::visitTotals(const TotalsKey& key, std::string_view value) {
  switch (key.kind) {
    case TotalsKey::kDirectory:
      return visitDirectory(key.id.first, value);
    case TotalsKey::kOutgoing:
      return visitOutgoing(key.id, value);
    case TotalsKey::kIncoming:
      return visitIncoming(key, value);
    case TotalsKey::kSentDigest:
    case TotalsKey::kReceivedDigest: {
      const auto digest = decodeTotals<ShareDigest>(value);
      if (digest) addDigest(key.kind, key.mdt, 0 - digest->sum);
      return digest.has_value();
    }
    case TotalsKey::kUnpassed:
      return key.id.first.birthMdt() == mdt_;
    case TotalsKey::kUnsent:
      return key.id.first.birthMdt() != mdt_;
  }
  return false;
}

bool TotalsCheck::visitDirectory(InodeId directory, std::string_view value) {
  const auto record = decodeTotals<TotalsRecord>(value);
  if (!record) return false;
  add({directory, 0}, -record->own);
  add(childrenSlot(directory, false), -record->below);
  add(childrenSlot(directory, true), -record->snapshots);
  const auto& passed = record->passed;
  const InodeId parent = passed.to.first;
  add(parent.birthMdt() == mdt_ ? childrenSlot(parent, passed.isSnapshots) : passed.to,
      passed.totals);
  // The count marks a directory when it gets to its inode.
  return !cursor_.isComplete() || view_.get(totalsKey({TotalsKey::kUnpassed, {directory, 0}})) ||
         passed == totalsToPass(view_, directory, *record);
}

bool TotalsCheck::visitOutgoing(const ShareId& id, std::string_view value) {
  const auto share = decodeTotals<OutgoingShare>(value);
  if (!share) return false;
  add(id, -share->present);
  addDigest(TotalsKey::kSentDigest, id.first.birthMdt(), digestOfShare(mdt_, {id, share->sent}));
  return share->present == share->sent || view_.get(totalsKey({TotalsKey::kUnsent, id}));
}

bool TotalsCheck::visitIncoming(const TotalsKey& key, std::string_view value) {
  const auto share = decodeTotals<IncomingShare>(value);
  if (!share) return false;
  add(childrenSlot(key.id.first, share->isSnapshots), share->totals);
  addDigest(TotalsKey::kReceivedDigest, key.mdt, digestOfShare(key.mdt, {key.id, share->totals}));
  return true;
}

void TotalsCheck::add(const ShareId& to, const DirectoryTotals& totals) {
  for (size_t i = 0; i < kTotalsCounters.size(); ++i)
    if (const uint64_t amount = totals.*kTotalsCounters[i]; amount != 0)
      balance_ += amount * totalsWeight(to.first.value, to.second, i);
}

void TotalsCheck::addDigest(TotalsKey::Kind kind, uint16_t mdt, uint64_t digest) {
  balance_ += digest * totalsWeight(static_cast<uint64_t>(kind), mdt, kTotalsCounters.size());
}

}  // namespace trainfs::mds
