#include "mds/maintenance/totals/share_sender.h"

#include <utility>

#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/readers/readers.h"
#include "mds/state/accounting/totals.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// One page for the MDT of `first`: the present values of the marked shares, or the sent values of
// all. A corrupt share is sent as zero.
std::vector<TotalsShare> readSharePage(const View& view, const TotalsKey& first) {
  const ShareId end = firstShareOf(first.id.first.birthMdt() + 1);
  std::vector<TotalsShare> shares;
  for (const auto& id : totalsIds(view, first, end, kTotalsPerCommandMax)) {
    const auto share =
        findTotals<OutgoingShare>(view, {TotalsKey::kOutgoing, id}).value_or(OutgoingShare{});
    shares.push_back({id, first.kind == TotalsKey::kUnsent ? share.present : share.sent});
  }
  return shares;
}

kj::Promise<std::vector<TotalsShare>> scanSharePage(Readers& readers, TotalsKey first) {
  return readers.scan([first](const View& view) { return readSharePage(view, first); });
}

}  // namespace

ShareSender::ShareSender(const PolicyParts& parts, Peers peers)
    : parts_(parts), peers_(std::move(peers)), mdt_(mdtIndex(*parts.store.snapshot())) {}

void ShareSender::start(bool verifies) {
  if (!parts_.mdts.several() || !TotalsCursor(*parts_.store.snapshot()).hasErased()) return;
  for (const auto& other : parts_.mdts.others()) {
    const uint16_t mdt = other.first;
    const TotalsKey first{TotalsKey::kUnsent, firstShareOf(mdt)};
    if (!verifies && totalsIds(*parts_.store.snapshot(), first, firstShareOf(mdt + 1), 1).empty())
      continue;
    if (mdt != mdt_ && sending_.insert(mdt).second) parts_.tasks.add(sendTo(mdt));
  }
}

kj::Promise<void> ShareSender::sendTo(uint16_t mdt) {
  try {
    const bool differs = co_await sendChanges(mdt);
    if (differs) co_await sendAll(mdt);
  } catch (const kj::Exception& exception) {
    spdlog::debug("cannot send directory totals to MDT{:04x}: {}", mdt, words(exception));
  }
  sending_.erase(mdt);
}

kj::Promise<bool> ShareSender::sendChanges(uint16_t mdt) {
  for (ShareId from = firstShareOf(mdt);;) {
    const auto shares = co_await scanSharePage(parts_.readers, {TotalsKey::kUnsent, from});
    const auto receipt = co_await peers_(mdt).receiveTotals({.sender = mdt_, .shares = shares});
    if (!receipt) co_return false;
    if (!shares.empty()) {
      const auto outcome = co_await parts_.commands.run(AcknowledgeTotalsOp{shares});
      if (outcome.error != 0) co_return false;
    }
    if (shares.size() < kTotalsPerCommandMax)
      co_return receipt->digest !=
          shareDigest(*parts_.store.snapshot(), TotalsKey::kSentDigest, mdt);
    from = shareAfter(shares.back().id);
  }
}

// Needed after either MDT was restored or counted again, or a request of an old leader came late.
kj::Promise<void> ShareSender::sendAll(uint16_t mdt) {
  spdlog::info("MDT{:04x} has other directory totals than it was sent; sending all again", mdt);
  for (ShareId from = firstShareOf(mdt); from != kEndOfShares;) {
    auto shares = co_await scanSharePage(parts_.readers, {TotalsKey::kOutgoing, from});
    const ShareId end =
        shares.size() < kTotalsPerCommandMax ? kEndOfShares : shareAfter(shares.back().id);
    const auto receipt = co_await peers_(mdt).receiveTotals({mdt_, std::move(shares), from, end});
    if (!receipt) co_return;
    if (receipt->isComplete) from = end;
  }
}

}  // namespace trainfs::mds
