#include "oss/store/index/start_file.h"

#include "base/small_file.h"
#include "trainfs/base/codec.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {
namespace {

constexpr uint8_t kStartFileVersion = 1;
constexpr size_t kStartFileBytesMax = 64 * kKiB;
constexpr const char* kStartFile = "/starts";

}  // namespace

std::string encodeKnownStarts(const KnownStarts& starts) {
  Writer writer;
  writer.put(kStartFileVersion).put(static_cast<uint16_t>(starts.size()));
  for (const auto& [mdt, start] : starts)
    writer.put(mdt).put(start.stored.accepted).put(start.stored.current).put(start.resumedAt);
  const std::string body = writer.take();
  return body + Writer().put(blockSum(body.data(), body.size())).take();
}

std::optional<KnownStarts> decodeKnownStarts(std::string_view bytes) {
  Reader reader(bytes);
  reader.get<uint8_t>();
  KnownStarts starts;
  for (auto left = reader.get<uint16_t>(); left > 0 && reader.ok(); --left) {
    KnownStart& start = starts[reader.get<uint16_t>()];
    start = {{reader.get<uint64_t>(), reader.get<uint64_t>()}, reader.get<uint64_t>()};
  }
  // This verifies the version and the checksum too.
  if (encodeKnownStarts(starts) != bytes) return std::nullopt;
  return starts;
}

std::optional<KnownStarts> readStartFile(const std::string& directory) {
  std::string bytes;
  if (!readSmallFile(directory + kStartFile, kStartFileBytesMax, bytes).empty())
    return std::nullopt;
  return decodeKnownStarts(bytes);
}

bool writeStartFile(const std::string& directory, const KnownStarts& starts) {
  return replaceFile(directory + kStartFile, encodeKnownStarts(starts));
}

}  // namespace trainfs::oss
