#include "mds/state/namespace/held_directories.h"

#include <kj/debug.h>

#include <cerrno>

#include "mds/state/model/keys.h"
#include "mds/state/model/record_codec.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/namespace/inodes.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kRecordVersion = 1;

std::string encodeHold(const std::vector<NumberRange>& ranges) {
  Writer writer;
  writer.put(kRecordVersion).put(static_cast<uint8_t>(ranges.size()));
  for (const auto& range : ranges) writer.put(range.first.value).put(range.count);
  return writer.take();
}

std::string encodeReservation(SessionId session, InodeId directory, const Layout& layout) {
  RecordEncoder encoder(kRecordVersion);
  encoder(session, directory, layout);
  return encoder.take();
}

std::vector<InodeId> unusedNumbers(const View& view, NumberRange range, size_t most = SIZE_MAX) {
  std::vector<InodeId> unused;
  view.scan(reservationKey(range.first), kReservationsPrefix,
            [&](std::string_view key, std::string_view) {
              const InodeId inode = inodeIn(key);
              if (inode.value - range.first.value >= range.count) return false;
              unused.push_back(inode);
              return unused.size() < most;
            });
  return unused;
}

// Erases the hold record, and returns the numbers that are still reserved for it.
std::vector<InodeId> eraseHold(Txn& txn, const std::string& key) {
  std::vector<InodeId> unused;
  const auto bytes = txn.get(key);
  if (!bytes) return unused;
  for (const auto& range : decodeHold(*bytes))
    for (const InodeId inode : unusedNumbers(txn, range)) unused.push_back(inode);
  txn.erase(key);
  return unused;
}

}  // namespace

std::vector<NumberRange> decodeHold(std::string_view bytes) {
  Reader reader(bytes);
  const auto version = reader.get<uint8_t>();
  std::vector<NumberRange> ranges(reader.get<uint8_t>());
  for (auto& range : ranges) {
    range.first.value = reader.get<uint64_t>();
    range.count = reader.get<uint32_t>();
  }
  KJ_REQUIRE(version == kRecordVersion && reader.finished(), "corrupt directory hold record");
  return ranges;
}

Reservation decodeReservation(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  Reservation reservation;
  decoder(reservation.session, reservation.directory, reservation.layout);
  KJ_REQUIRE(decoder.version() == kRecordVersion && decoder.finished(),
             "corrupt inode reservation record");
  return reservation;
}

std::optional<Reservation> findReservation(const View& view, InodeId inode) {
  const auto bytes = view.get(reservationKey(inode));
  if (!bytes) return std::nullopt;
  return decodeReservation(*bytes);
}

bool holdsDirectory(const View& view, SessionId session, InodeId directory) {
  return view.get(holdKey(session, directory)).has_value();
}

std::vector<std::pair<SessionId, InodeId>> heldDirectories(const View& view) {
  return view.collect(kHoldsPrefix, [](auto key, auto) { return parseHoldKey(key); });
}

Status putHold(Txn& txn, SessionId session, InodeId directory, InodeId first,
               const std::vector<Layout>& layouts) {
  const auto key = holdKey(session, directory);
  std::vector<NumberRange> ranges;
  if (const auto bytes = txn.get(key)) ranges = decodeHold(*bytes);
  std::erase_if(ranges, [&](NumberRange range) { return unusedNumbers(txn, range, 1).empty(); });
  if (!layouts.empty()) {
    if (ranges.size() >= kGrantsPerHoldMax) return Errno(EAGAIN);
    ranges.push_back({first, static_cast<uint32_t>(layouts.size())});
  }
  txn.put(key, encodeHold(ranges));
  if (layouts.empty()) return Done{};
  for (size_t i = 0; i < layouts.size(); ++i)
    txn.put(reservationKey({first.value + i}), encodeReservation(session, directory, layouts[i]));
  useNumber(txn, first);
  useNumber(txn, {first.value + layouts.size() - 1});
  return Done{};
}

void endHold(Txn& txn, SessionId session, InodeId directory) {
  for (const InodeId inode : eraseHold(txn, holdKey(session, directory)))
    txn.erase(reservationKey(inode));
}

void abandonHolds(Txn& txn, SessionId session) {
  for (const auto& key : keysOf(txn, holdsPrefix(session))) {
    for (const InodeId inode : eraseHold(txn, key)) {
      putGarbage(txn, inode, findReservation(txn, inode)->layout);
      txn.erase(reservationKey(inode));
    }
  }
}

}  // namespace trainfs::mds
