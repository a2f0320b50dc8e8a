#include "mds/state/model/totals_record.h"

#include <xxhash.h>

#include "mds/state/model/record_codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kTotalsVersion = 1;

// Passes the numbers in a key to `visit`, in their order. False: the kind is unknown.
bool visitTotalsKey(auto& key, const auto& visit) {
  auto& [directory, hash] = key.id;
  switch (key.kind) {
    case TotalsKey::kDirectory:
    case TotalsKey::kUnpassed:
      visit(directory.value);
      return true;
    case TotalsKey::kIncoming:
      visit(key.mdt);
      [[fallthrough]];
    case TotalsKey::kOutgoing:
    case TotalsKey::kUnsent:
      visit(directory.value);
      visit(hash);
      return true;
    case TotalsKey::kSentDigest:
    case TotalsKey::kReceivedDigest:
      visit(key.mdt);
      return true;
  }
  return false;
}

// A byte with a bit for each counter that is not zero, and then these counters.
void sparseTotalsFields(auto& codec, auto& totals) {
  static_assert(kTotalsCounters.size() <= 8);
  uint8_t present = 0;
  for (size_t i = 0; i < kTotalsCounters.size(); ++i)
    if (totals.*kTotalsCounters[i] != 0) present |= 1U << i;
  codec(present);
  for (size_t i = 0; i < kTotalsCounters.size(); ++i)
    if ((present & (1U << i)) != 0) codec(totals.*kTotalsCounters[i]);
}

template <typename Record>
void totalsRecordFields(auto& codec, Record& record) {
  if constexpr (OneOf<Record, TotalsRecord>) {
    sparseTotalsFields(codec, record.own);
    sparseTotalsFields(codec, record.below);
    sparseTotalsFields(codec, record.snapshots);
    codec(record.passed.to);
    codec.flag(record.passed.isSnapshots);
    sparseTotalsFields(codec, record.passed.totals);
  } else if constexpr (OneOf<Record, OutgoingShare>) {
    sparseTotalsFields(codec, record.present);
    sparseTotalsFields(codec, record.sent);
  } else if constexpr (OneOf<Record, IncomingShare>) {
    sparseTotalsFields(codec, record.totals);
    codec.flag(record.isSnapshots);
  } else {
    codec(record.sum);
  }
}

}  // namespace

std::string totalsPrefix(TotalsKey::Kind kind) {
  return std::string(kTotalsPrefix) + static_cast<char>(kind);
}

std::string totalsKey(const TotalsKey& key) {
  std::string bytes = totalsPrefix(key.kind);
  visitTotalsKey(key, [&](auto number) {
    for (size_t i = sizeof number; i-- > 0;) bytes.push_back(static_cast<char>(number >> (8 * i)));
  });
  return bytes;
}

std::optional<TotalsKey> parseTotalsKey(std::string_view bytes) {
  if (bytes.size() < 2 || !bytes.starts_with(kTotalsPrefix)) return std::nullopt;
  TotalsKey key{.kind = static_cast<TotalsKey::Kind>(bytes[1])};
  size_t at = 2;
  const bool isKnown = visitTotalsKey(key, [&](auto& number) {
    for (size_t i = 0; i < sizeof number; ++i, ++at)
      if (at < bytes.size()) number = (number << 8) | static_cast<uint8_t>(bytes[at]);
  });
  return isKnown && at == bytes.size() ? std::optional(key) : std::nullopt;
}

uint64_t digestOfShare(uint16_t sender, const TotalsShare& share) {
  if (share.totals.isZero()) return 0;
  Writer writer;
  writer.put(sender).put(share.id.first.value).put(share.id.second);
  for (const auto counter : kTotalsCounters) writer.put(share.totals.*counter);
  const std::string bytes = writer.take();
  return XXH3_64bits(bytes.data(), bytes.size());
}

template <typename Record>
std::string encodeTotals(const Record& record) {
  RecordEncoder encoder(kTotalsVersion);
  totalsRecordFields(encoder, record);
  return encoder.take();
}

template <typename Record>
std::optional<Record> decodeTotals(std::string_view bytes) {
  Record record;
  RecordDecoder decoder(bytes);
  totalsRecordFields(decoder, record);
  if (decoder.version() != kTotalsVersion || !decoder.finished()) return std::nullopt;
  return record;
}

template std::string encodeTotals(const TotalsRecord&);
template std::string encodeTotals(const OutgoingShare&);
template std::string encodeTotals(const IncomingShare&);
template std::string encodeTotals(const ShareDigest&);
template std::optional<TotalsRecord> decodeTotals(std::string_view);
template std::optional<OutgoingShare> decodeTotals(std::string_view);
template std::optional<IncomingShare> decodeTotals(std::string_view);
template std::optional<ShareDigest> decodeTotals(std::string_view);

}  // namespace trainfs::mds
