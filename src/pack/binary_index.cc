#include "pack/binary_index.h"

#include <zlib.h>

#include "tree/failure.h"

namespace trainfs::tfs::pack {
namespace {

constexpr uint32_t kBinaryIndexVersion = 1;
constexpr size_t kMemberRecordsBytesMax = size_t{1} << 30;

void appendIndexNumber(std::string& out, uint64_t value, size_t bytes) {
  for (size_t i = 0; i < bytes; ++i) out += static_cast<char>(value >> (8 * i));
}

void appendIndexCount(std::string& out, size_t count, const Member& member) {
  if (count > UINT16_MAX) {
    throw Failure(EFBIG, "the sample '" + member.key.substr(0, 100) +
                             "' has more than 65535 files, or a name of more than 65535 bytes");
  }
  appendIndexNumber(out, count, 2);
}

}  // namespace

uint32_t indexCrc32(std::string_view data, uint32_t start) {
  if (data.empty()) return start;  // zlib returns 0 for a null pointer
  return crc32_z(start, reinterpret_cast<const Bytef*>(data.data()), data.size());
}

std::string binaryHeader(IndexKind kind, uint64_t samples, uint64_t fingerprint) {
  std::string header = "TFSINDEX";
  appendIndexNumber(header, kBinaryIndexVersion, 4);
  appendIndexNumber(header, static_cast<uint32_t>(kind), 4);
  appendIndexNumber(header, samples, 8);
  appendIndexNumber(header, fingerprint, 8);
  return header;
}

void appendLineRow(std::string& rows, uint64_t sample, uint64_t lineNumber, uint64_t offsetBytes,
                   std::string_view text) {
  appendIndexNumber(rows, offsetBytes, 8);
  appendIndexNumber(rows, lineNumber, 8);
  appendIndexNumber(rows, text.size(), 4);
  appendIndexNumber(rows, indexCrc32(text, static_cast<uint32_t>(sample)), 4);
}

void MemberTable::add(std::span<const Member> sample) {
  const Member& first = sample.front();
  std::string record;
  appendIndexCount(record, sample.size(), first);
  appendIndexCount(record, first.key.size(), first);
  record += first.key;
  for (const Member& member : sample) {
    appendIndexNumber(record, member.offsetBytes, 8);
    appendIndexNumber(record, member.storedBytes, 8);
    appendIndexNumber(record, member.checksum, 8);
    appendIndexCount(record, member.tar, member);
    appendIndexNumber(record, static_cast<uint8_t>(member.codec), 1);
    appendIndexCount(record, member.type.size(), member);
    record += member.type;
  }
  if (records_.size() + record.size() > kMemberRecordsBytesMax)
    throw Failure(EFBIG, "its index would be larger than 1 GiB; use smaller tar files");
  const uint32_t crc = indexCrc32(record, static_cast<uint32_t>(samples()));
  starts_.push_back(records_.size());
  appendIndexNumber(records_, crc, 4);
  records_ += record;
}

std::string MemberTable::body() const {
  const uint64_t base = kBinaryHeaderBytes + (8 * (samples() + 1));
  std::string table;
  for (const uint64_t start : starts_) appendIndexNumber(table, base + start, 8);
  appendIndexNumber(table, base + records_.size(), 8);
  return table + records_;
}

std::string binaryIndexName(const ListedShard& shard) {
  return shard.index.substr(0, shard.index.rfind('.')) + std::string(kBinaryIndexSuffix);
}

std::string encodeBinaryIndex(const ShardIndex& index) {
  MemberTable table;
  for (std::span<const Member> rest = index.members; !rest.empty();) {
    size_t count = 1;
    while (count < rest.size() && rest[count].key == rest[0].key) ++count;
    table.add(rest.first(count));
    rest = rest.subspan(count);
  }
  return binaryHeader(IndexKind::kMembers, table.samples(), index.fingerprint) + table.body();
}

}  // namespace trainfs::tfs::pack
