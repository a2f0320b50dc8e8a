#include "oss/store/object_record.h"

#include <algorithm>

#include "trainfs/base/codec.h"

namespace trainfs::oss {

namespace {

constexpr uint8_t kRecordVersion = 1;
constexpr uint8_t kRecordDirty = 1, kRecordUnverified = 2;
constexpr size_t kHeadBytes = 24;

// 48 bits, from the lowest: 6 for the unit, a power of two of blocks; 21 for the first one, and 21
// for the one past the last, where all ones are the end of the object. 0: all of it. The unit is
// the smallest for which both are at most kUnitsMax: so what is decoded is encoded as it was.
constexpr uint64_t kUnitsMax = 1u << 20, kToTheEnd = (1u << 21) - 1;

uint64_t encodeRange(BlockRange range) {
  if (range == BlockRange{}) return 0;
  if (range.empty()) range = {1, 1};
  bool open = range.end == ~uint64_t{0};
  uint64_t unit = 0, last = open ? range.first : range.end - 1;
  while ((last >> unit) + 1 > kUnitsMax) ++unit;
  uint64_t end = open ? kToTheEnd : (last >> unit) + 1;
  return unit | range.first >> unit << 6 | end << 27;
}

BlockRange decodeRange(uint64_t bits) {
  if (bits == 0) return {};
  uint64_t unit = bits & 63, first = bits >> 6 & kToTheEnd, end = bits >> 27;
  return {first << unit, end == kToTheEnd ? ~uint64_t{0} : end << unit};
}

}  // namespace

uint64_t unchangedBytes(const ObjectRecord& record, const BlockSet& changed) {
  if (record.sizeBytes == 0) return 0;
  BlockRange atEnd = changed.rangeAt(blocksOf(record.sizeBytes) - 1);
  return atEnd.empty() ? record.sizeBytes : atEnd.first * kBlockBytes;
}

std::vector<uint64_t> encodeDirtyList(uint64_t version, const BlockSet& changed) {
  static_assert(1 + 2 * BlockSet::kRangesMax <= kChunkBlocks);
  if (changed == BlockSet(storedRange(changed.hull()))) return {};
  std::vector<uint64_t> list{version};
  for (auto [first, end] : changed.ranges()) list.insert(list.end(), {first, end});
  return list;
}

BlockSet changedBlocks(const ObjectRecord& record, const std::vector<uint64_t>& list) {
  BlockSet listed;
  for (size_t i = 1; i + 1 < list.size(); i += 2) listed.add({list[i], list[i + 1]});
  bool belongs =
      !list.empty() && list[0] == record.version && storedRange(listed.hull()) == record.changed;
  return belongs ? listed : BlockSet(record.changed);
}

std::vector<uint64_t> encodeUnprovenList(uint64_t version, const Unproven& unproven) {
  static_assert(3 + 2 * BlockSet::kRangesMax <= kChunkBlocks);
  if (unproven.blocks.empty()) return {};
  std::vector<uint64_t> list{version, unproven.syncedBlocks};
  for (auto [first, end] : unproven.blocks.ranges()) list.insert(list.end(), {first, end});
  // A single word, which older programs ignore.
  const FailedVote& vote = unproven.failedVote;
  uint64_t word = vote.lacksEnd ? 1 : 0;
  for (size_t i = 0; i < std::min(vote.witnesses.size(), FailedVote::kWitnessesMax); ++i)
    word |= uint64_t{vote.witnesses[i] + 1} << (16 * (i + 1));
  if (word != 0) list.push_back(word);
  return list;
}

Unproven decodeUnprovenList(uint64_t version, const std::vector<uint64_t>& list) {
  if (list.size() < 2 || list[0] < version) return {};
  Unproven unproven{.syncedBlocks = list[1]};
  for (size_t i = 2; i + 1 < list.size(); i += 2) unproven.blocks.add({list[i], list[i + 1]});
  const uint64_t word = list.size() % 2 == 0 ? 0 : list.back();
  unproven.failedVote.lacksEnd = (word & 1) != 0;
  for (uint64_t rest = word >> 16; rest != 0; rest >>= 16)
    unproven.failedVote.witnesses.push_back(static_cast<uint32_t>(rest & 0xffff) - 1);
  return unproven;
}

BlockRange storedRange(BlockRange changed) {
  return decodeRange(encodeRange(changed));
}

std::string encodeRecord(const StoredRecord& stored) {
  Writer writer;
  const uint8_t flags =
      (stored.record.dirty ? kRecordDirty : 0) | (stored.record.unverified ? kRecordUnverified : 0);
  writer.put(kRecordVersion).put(flags);
  uint64_t changed = stored.record.dirty ? encodeRange(stored.record.changed) : 0;
  writer.put(static_cast<uint16_t>(changed)).put(static_cast<uint32_t>(changed >> 16));
  writer.put(stored.record.version).put(stored.record.sizeBytes);
  return writer.take() + encodeSums(stored.firstSums);
}

std::optional<StoredRecord> decodeRecord(std::string_view bytes) {
  Reader reader(bytes);
  if (reader.get<uint8_t>() != kRecordVersion) return std::nullopt;
  auto flags = reader.get<uint8_t>();
  uint64_t changed = reader.get<uint16_t>();
  changed |= uint64_t{reader.get<uint32_t>()} << 16;
  StoredRecord stored;
  stored.record.dirty = flags & kRecordDirty;
  stored.record.changed = decodeRange(changed);
  stored.record.unverified = flags & kRecordUnverified;
  bool known = flags <= kRecordUnverified && (stored.record.dirty || changed == 0);
  if (!known || encodeRange(stored.record.changed) != changed) return std::nullopt;
  stored.record.version = reader.get<uint64_t>();
  stored.record.sizeBytes = reader.get<uint64_t>();
  if (!reader.ok()) return std::nullopt;
  if (stored.record.unverified && (stored.record.sizeBytes != 0 || bytes.size() != kHeadBytes))
    return std::nullopt;
  auto sums = decodeSums(bytes.substr(kHeadBytes));
  if (!sums) return std::nullopt;
  stored.firstSums = std::move(*sums);
  return stored;
}

std::string encodeSums(const std::vector<uint64_t>& sums) {
  Writer writer;
  for (uint64_t sum : sums) writer.put(sum);
  return writer.take();
}

std::optional<std::vector<uint64_t>> decodeSums(std::string_view bytes) {
  size_t count = bytes.size() / sizeof(uint64_t);
  if (bytes.size() % sizeof(uint64_t) != 0 || count > kChunkBlocks) return std::nullopt;
  Reader reader(bytes);
  std::vector<uint64_t> sums(count);
  for (auto& sum : sums) sum = reader.get<uint64_t>();
  return sums;
}

std::string encodeRun(const StoredRun& run) {
  return Writer().put(run.boot).put(run.verifier).put(static_cast<uint8_t>(run.serving)).take();
}

std::optional<StoredRun> decodeRun(std::string_view bytes) {
  Reader reader(bytes);
  StoredRun run{.boot = reader.get<uint64_t>(), .verifier = reader.get<uint64_t>()};
  uint8_t serving = reader.get<uint8_t>();
  if (!reader.finished() || serving > 1) return std::nullopt;
  run.serving = serving != 0;
  return run;
}

std::string encodeStart(const StoredStart& start) {
  return Writer().put(start.accepted).put(start.current).take();
}

std::optional<StoredStart> decodeStart(std::string_view bytes) {
  Reader reader(bytes);
  StoredStart start{.accepted = reader.get<uint64_t>(), .current = reader.get<uint64_t>()};
  if (!reader.finished() || start.current == 0) return std::nullopt;
  return start;
}

}  // namespace trainfs::oss
