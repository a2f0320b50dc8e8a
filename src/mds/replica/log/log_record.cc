#include "mds/replica/log/log_record.h"

#include <kj/debug.h>
#include <xxhash.h>

#include <algorithm>

#include "mds/state/store/store_damage.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint32_t kSegmentMagic = 0x4745'5354;  // "TSEG"
constexpr uint32_t kRecordMagic = 0x434f'4c54;   // "TLOC"

// magic:32 . bytes of the entries:32 . first index:64 . entries:32 . check:32 . sum:64
constexpr size_t kCheckOffset = 20;
constexpr size_t kSumOffset = 24;
// and before the bytes of each entry: term:64 . kind:32 . bytes:32

constexpr size_t kHeadBytes = 4 + 4 + 8 + 8 + 8;

// Of the head alone, so that bytes which only look like one cost no sum over what it claims.
uint32_t checkOf(std::string_view record, uint64_t seed) {
  return static_cast<uint32_t>(XXH3_64bits_withSeed(record.data(), kCheckOffset, seed));
}

uint64_t sumOf(std::string_view record, uint64_t seed) {
  auto head = XXH3_64bits_withSeed(record.data(), kSumOffset, seed);
  return XXH3_64bits_withSeed(record.data() + kLogRecordHeadBytes,
                              record.size() - kLogRecordHeadBytes, head);
}

size_t aligned(size_t bytes) {
  return (bytes + kLogAlignment - 1) / kLogAlignment * kLogAlignment;
}

}  // namespace

std::string encodeSegmentHead(const SegmentHead& head) {
  auto bytes =
      Writer().put(kSegmentMagic).put(kLogVersion).put(head.sequence).put(head.seed).take();
  bytes += Writer().put(XXH3_64bits(bytes.data(), bytes.size())).take();
  bytes.resize(kSegmentHeadBytes);
  return bytes;
}

std::optional<SegmentHead> decodeSegmentHead(std::string_view bytes, std::string_view path) {
  auto head = bytes.substr(0, kHeadBytes);
  if (std::all_of(head.begin(), head.end(), [](char byte) { return byte == 0; }))
    return std::nullopt;
  Reader reader(head);
  auto magic = reader.get<uint32_t>();
  auto version = reader.get<uint32_t>();
  SegmentHead decoded{
      .version = version, .sequence = reader.get<uint64_t>(), .seed = reader.get<uint64_t>()};
  auto sum = reader.get<uint64_t>();
  REQUIRE_INTACT(magic == kSegmentMagic, "corrupt log segment: bad magic number in the header",
                 std::string(path));
  // If all else is as this version writes it, the version field is damaged.
  const bool isOwn = reader.ok() && encodeSegmentHead(decoded).substr(8).starts_with(head.substr(8));
  KJ_REQUIRE(version <= kLogVersion || isOwn,
             "the log has a newer version than this program supports", std::string(path), version,
             kLogVersion);
  REQUIRE_INTACT(reader.finished() && sum == XXH3_64bits(head.data(), kHeadBytes - sizeof sum),
                 "corrupt log segment: header checksum mismatch", std::string(path));
  return decoded;
}

size_t logRecordBytes(size_t entries, size_t entryBytes) {
  return aligned(kLogRecordHeadBytes + entries * kLogEntryHeadBytes + entryBytes);
}

std::string encodeLogRecord(const LogRecord& record, uint64_t seed) {
  Writer entries;
  for (auto& entry : record.entries)
    entries.put(entry.term).put(static_cast<uint32_t>(entry.kind)).putString(entry.bytes);
  auto payload = entries.take();
  auto bytes = Writer()
                   .put(kRecordMagic)
                   .put(static_cast<uint32_t>(payload.size()))
                   .put(record.firstIndex)
                   .put(static_cast<uint32_t>(record.entries.size()))
                   .put(uint32_t{0})
                   .put(uint64_t{0})
                   .take();
  bytes += payload;
  auto check = Writer().put(checkOf(bytes, seed)).take();
  bytes.replace(kCheckOffset, check.size(), check);
  auto sum = Writer().put(sumOf(bytes, seed)).take();
  bytes.replace(kSumOffset, sum.size(), sum);
  bytes.resize(aligned(bytes.size()));
  return bytes;
}

std::optional<LogPosition> peekFirstEntry(std::string_view segment, uint64_t seed) {
  if (segment.size() < kSegmentPeekBytes) return std::nullopt;
  const auto record = segment.substr(kSegmentHeadBytes);
  Reader head(record);
  if (head.get<uint32_t>() != kRecordMagic) return std::nullopt;
  head.get<uint32_t>();  // the payload's bytes
  const auto index = head.get<uint64_t>();
  head.get<uint32_t>();  // the number of entries
  if (head.get<uint32_t>() != checkOf(record, seed)) return std::nullopt;
  head.get<uint64_t>();  // the payload's checksum
  return LogPosition{index, head.get<uint64_t>()};
}

bool startsWithRecordHead(std::string_view bytes, uint64_t seed, uint64_t nextIndex) {
  Reader head(bytes);
  head.get<uint32_t>();  // the magic number
  Writer writer;
  writer.put(kRecordMagic).put(head.get<uint32_t>()).put(nextIndex);
  head.get<uint64_t>();  // the first index
  const auto expected = writer.put(head.get<uint32_t>()).take();
  const auto check = head.get<uint32_t>();
  return head.ok() && (bytes.starts_with(expected) || check == checkOf(bytes, seed) ||
                       check == checkOf(expected, seed));
}

std::optional<LogRecord> LogRecordReader::recordAt(size_t offset, size_t& bytes) const {
  auto headBytes = segment_.substr(offset, kLogRecordHeadBytes);
  Reader head(headBytes);
  if (head.get<uint32_t>() != kRecordMagic) return std::nullopt;
  auto payloadBytes = head.get<uint32_t>();
  LogRecord record{.firstIndex = head.get<uint64_t>(), .entries = {}};
  auto count = head.get<uint32_t>();
  auto check = head.get<uint32_t>();
  auto sum = head.get<uint64_t>();
  if (!head.ok() || check != checkOf(headBytes, seed_)) return std::nullopt;
  if (payloadBytes > segment_.size() - offset - kLogRecordHeadBytes) return std::nullopt;
  auto whole = segment_.substr(offset, kLogRecordHeadBytes + payloadBytes);
  if (sum != sumOf(whole, seed_)) return std::nullopt;
  Reader payload(whole.substr(kLogRecordHeadBytes));
  for (uint32_t i = 0; i < count && payload.ok(); ++i) {
    LogRecord::Entry entry{.term = payload.get<uint64_t>()};
    auto kind = payload.get<uint32_t>();
    if (kind < 1 || kind > static_cast<uint32_t>(LogEntry::Kind::kMembers)) return std::nullopt;
    entry.kind = static_cast<LogEntry::Kind>(kind);
    entry.bytes = payload.getString(payloadBytes);
    record.entries.push_back(entry);
  }
  if (!payload.finished() || count == 0) return std::nullopt;
  bytes = aligned(whole.size());
  return record;
}

std::optional<LogRecord> LogRecordReader::next() {
  skippedAt_.reset();
  for (; at_ + kLogRecordHeadBytes <= segment_.size(); at_ += kLogAlignment) {
    size_t bytes = 0;
    if (auto record = recordAt(at_, bytes)) {
      at_ += bytes;
      return record;
    }
    if (!skippedAt_) skippedAt_ = at_;
  }
  return std::nullopt;
}

}  // namespace trainfs::mds
