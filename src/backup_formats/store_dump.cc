#include "backup_formats/store_dump.h"

#include <xxhash.h>

#include <istream>
#include <stdexcept>

#include "trainfs/base/codec.h"

namespace trainfs::backup {
namespace {

constexpr std::string_view kDumpMagic = "TDMP";
constexpr uint32_t kDumpVersion = 1;
constexpr size_t kDumpBlockBytesMax = 64 * kMiB;
constexpr uint8_t kRecordsBlock = 1, kEndBlock = 2;

std::string framed(const std::string& payload) {
  const uint64_t checksum = XXH3_64bits(payload.data(), payload.size());
  return Writer().put(static_cast<uint32_t>(payload.size())).put(checksum).take() + payload;
}

std::string readExactly(std::istream& in, size_t bytes) {
  std::string read(bytes, '\0');
  if (!in.read(read.data(), static_cast<std::streamsize>(bytes)))
    throw std::runtime_error("the checkpoint is truncated or unreadable");
  return read;
}

void requireIntact(bool isIntact) {
  if (!isIntact) throw std::runtime_error("the checkpoint is corrupt");
}

std::string readFramed(std::istream& in) {
  const auto frame = readExactly(in, sizeof(uint32_t) + sizeof(uint64_t));
  Reader reader(frame);
  const auto bytes = reader.get<uint32_t>();
  requireIntact(bytes <= kDumpBlockBytesMax);
  auto payload = readExactly(in, bytes);
  requireIntact(reader.get<uint64_t>() == XXH3_64bits(payload.data(), payload.size()));
  return payload;
}

}  // namespace

std::string encodeDumpHeader(const DumpHeader& header) {
  Writer writer;
  writer.put(kDumpVersion).putString(header.fsname).put(header.mdt);
  writer.put(header.time.seconds).put(header.time.nanoseconds);
  return std::string(kDumpMagic) + framed(writer.take());
}

std::string encodeDumpBlock(const DumpRecords& records) {
  Writer writer;
  writer.put(kRecordsBlock);
  for (const auto& [key, value] : records) writer.putString(key).putString(value);
  return framed(writer.take());
}

std::string encodeDumpEnd(uint64_t recordCount) {
  return framed(Writer().put(kEndBlock).put(recordCount).take());
}

DumpHeader readDumpHeader(std::istream& in) {
  if (readExactly(in, kDumpMagic.size()) != kDumpMagic)
    throw std::runtime_error("this is not the recovery checkpoint of an MDT");
  const auto payload = readFramed(in);
  Reader reader(payload);
  if (const auto version = reader.get<uint32_t>(); version != kDumpVersion)
    throw std::runtime_error("the checkpoint has version " + std::to_string(version) +
                             "; install a newer trainfs");
  DumpHeader header;
  header.fsname = reader.getString(kNameBytesMax);
  header.mdt = reader.get<uint16_t>();
  header.time.seconds = reader.get<int64_t>();
  header.time.nanoseconds = reader.get<uint32_t>();
  requireIntact(reader.finished());
  return header;
}

std::optional<DumpHeader> findDump(std::istream& in, uint16_t mdt) {
  do {
    if (auto header = readDumpHeader(in); header.mdt == mdt) return header;
    readDumpBlocks(in, [](const DumpRecords& /*records*/) {});
  } while (in.peek() != std::istream::traits_type::eof() || in.bad());
  return std::nullopt;
}

void readDumpBlocks(std::istream& in, const std::function<void(const DumpRecords&)>& take) {
  for (uint64_t count = 0;;) {
    const auto payload = readFramed(in);
    Reader reader(payload);
    const auto kind = reader.get<uint8_t>();
    if (kind == kEndBlock)
      return requireIntact(reader.get<uint64_t>() == count && reader.finished());
    requireIntact(kind == kRecordsBlock);
    DumpRecords records;
    while (reader.ok() && !reader.finished()) {
      const auto key = reader.getString(kDumpBlockBytesMax);
      records.emplace_back(key, reader.getString(kDumpBlockBytesMax));
    }
    requireIntact(reader.ok());
    count += records.size();
    take(records);
  }
}

}  // namespace trainfs::backup
