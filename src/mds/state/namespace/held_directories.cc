#include "mds/state/namespace/held_directories.h"

#include <kj/debug.h>

#include <cerrno>

#include "mds/state/model/keys.h"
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

// The keys of the grant's records, which have its unused numbers.
std::vector<std::string> recordsOf(const View& view, NumberRange range, size_t most = SIZE_MAX) {
  std::vector<std::string> keys;
  view.scan(reservationKey(range.first), kReservationsPrefix,
            [&](std::string_view key, std::string_view) {
              if (inodeIn(key).value - range.first.value >= range.count) return false;
              keys.emplace_back(key);
              return keys.size() < most;
            });
  return keys;
}

// Erases the hold record, and returns the keys of its reservation records.
std::vector<std::string> eraseHold(Txn& txn, const std::string& key) {
  std::vector<std::string> records;
  const auto bytes = txn.get(key);
  if (!bytes) return records;
  for (const auto& range : decodeHold(*bytes))
    for (auto& record : recordsOf(txn, range)) records.push_back(std::move(record));
  txn.erase(key);
  return records;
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

bool holdsDirectory(const View& view, SessionId session, InodeId directory) {
  return view.get(holdKey(session, directory)).has_value();
}

std::vector<std::pair<SessionId, InodeId>> heldDirectories(const View& view) {
  return view.collect(kHoldsPrefix, [](auto key, auto) { return parseHoldKey(key); });
}

Status putHold(Txn& txn, SessionId session, InodeId directory, InodeId first,
               const std::vector<LayoutSeries>& layouts) {
  const auto key = holdKey(session, directory);
  std::vector<NumberRange> ranges;
  if (const auto bytes = txn.get(key)) ranges = decodeHold(*bytes);
  std::erase_if(ranges, [&](NumberRange range) { return recordsOf(txn, range, 1).empty(); });
  if (!layouts.empty()) {
    if (ranges.size() >= kGrantsPerHoldMax) return Errno(EAGAIN);
    auto& grant = ranges.emplace_back(NumberRange{.first = first});
    for (const auto& series : layouts) {
      reserveNumbers(txn, session, directory, {first.value + grant.count}, series);
      grant.count += static_cast<uint32_t>(series.size());
    }
    useNumber(txn, first);
    useNumber(txn, {first.value + grant.count - 1});
  }
  txn.put(key, encodeHold(ranges));
  return Done{};
}

void endHold(Txn& txn, SessionId session, InodeId directory) {
  for (const auto& record : eraseHold(txn, holdKey(session, directory))) txn.erase(record);
}

void abandonHolds(Txn& txn, SessionId session) {
  for (const auto& key : keysOf(txn, holdsPrefix(session))) {
    for (const auto& record : eraseHold(txn, key)) {
      decodeReservedRange(inodeIn(record), txn.get(record).value())
          .forEachUnused(
              [&](InodeId inode, const Layout& layout) { putGarbage(txn, inode, layout); });
      txn.erase(record);
    }
  }
}

}  // namespace trainfs::mds
