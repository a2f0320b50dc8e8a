#include "mds/coordination/multi_mdt/trash_space_peer.h"

#include <kj/debug.h>

#include "mds/state/model/record_codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kTrashSpaceVersion = 1;

void trashTotalsFields(auto& codec, auto& totals) {
  codec(totals.entries, totals.dataBytes, totals.metadataBytes, totals.oldestNs);
  codec(totals.purgedEarlyNs);
  codec.list(totals.osts, kSingleOstChains,
             [&](auto& ost) { codec(ost.first, ost.second.bytes, ost.second.objects); });
}

void trashSharesFields(auto& codec, auto& all) {
  codec.list(all.shares, kShortOstsAtOnce * kTrashSharesPerOstMax, [&](auto& share) {
    codec(share.ost, share.uid, share.held.bytes, share.held.objects);
    codec(share.purgeable.bytes, share.purgeable.objects, share.oldestNs);
  });
  codec.list(all.settling, kShortOstsAtOnce, [&](auto& ost) { codec(ost); });
}

void requireWholeTrashFigures(const RecordDecoder& decoder) {
  KJ_REQUIRE(decoder.version() == kTrashSpaceVersion && decoder.finished(),
             "malformed message about the size of the trash");
}

}  // namespace

std::string encodeTrashTotals(const TrashTotals& totals) {
  RecordEncoder encoder(kTrashSpaceVersion);
  trashTotalsFields(encoder, totals);
  return encoder.take();
}

TrashTotals decodeTrashTotals(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  TrashTotals totals;
  trashTotalsFields(decoder, totals);
  requireWholeTrashFigures(decoder);
  return totals;
}

std::string encodeTrashShares(const TrashShares& shares) {
  RecordEncoder encoder(kTrashSpaceVersion);
  trashSharesFields(encoder, shares);
  return encoder.take();
}

TrashShares decodeTrashShares(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  TrashShares shares;
  trashSharesFields(decoder, shares);
  requireWholeTrashFigures(decoder);
  return shares;
}

}  // namespace trainfs::mds
