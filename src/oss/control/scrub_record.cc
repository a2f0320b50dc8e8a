#include "oss/control/scrub_record.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "base/small_file.h"
#include "trainfs/base/codec.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr uint8_t kScrubRecordVersion = 1;
constexpr size_t kScrubRecordBytesMax = 4096;
// With these limits, arithmetic on stored values cannot overflow.
constexpr uint64_t kScrubSecondsMax = uint64_t{1} << 40;
constexpr uint64_t kScrubBlockMax = uint64_t{1} << 47;

void putScrubObject(Writer& writer, const ObjectId& object) {
  for (const uint8_t byte : encodeObjectId(object)) writer.put(byte);
}

ObjectId getScrubObject(Reader& reader) {
  std::array<uint8_t, kObjectIdBytes> bytes{};
  for (auto& byte : bytes) byte = reader.get<uint8_t>();
  return decodeObjectId(bytes.data());
}

int64_t getScrubSeconds(Reader& reader) {
  const auto seconds = reader.get<uint64_t>();
  if (seconds > kScrubSecondsMax) reader.fail();
  return static_cast<int64_t>(seconds);
}

}  // namespace

std::string encodeScrubRecord(const ScrubRecord& record) {
  const ScrubStatus& status = record.status;
  Writer writer;
  writer.put(kScrubRecordVersion).put<uint8_t>(status.running ? 1 : 0);
  writer.put(record.createdSeconds).put(status.startedSeconds).put(status.finishedSeconds);
  putScrubObject(writer, record.object);
  writer.put(record.nextBlock).put(status.objectsDone).put(status.objectsTotal);
  writer.put(status.bytesDone).put(status.repaired).put(status.corrupt);
  writer.put(static_cast<uint8_t>(status.corruptObjects.size()));
  for (const auto& object : status.corruptObjects) putScrubObject(writer, object);
  const std::string body = writer.take();
  return body + Writer().put(blockSum(body.data(), body.size())).take();
}

std::optional<ScrubRecord> decodeScrubRecord(std::string_view bytes) {
  Reader reader(bytes);
  if (reader.get<uint8_t>() != kScrubRecordVersion) return std::nullopt;
  ScrubRecord record;
  ScrubStatus& status = record.status;
  const auto flags = reader.get<uint8_t>();
  status.running = flags == 1;
  record.createdSeconds = getScrubSeconds(reader);
  status.startedSeconds = getScrubSeconds(reader);
  status.finishedSeconds = getScrubSeconds(reader);
  record.object = getScrubObject(reader);
  for (uint64_t* field : {&record.nextBlock, &status.objectsDone, &status.objectsTotal,
                          &status.bytesDone, &status.repaired, &status.corrupt})
    *field = reader.get<uint64_t>();
  const auto listed = reader.get<uint8_t>();
  if (flags > 1 || listed > ScrubStatus::kCorruptObjectsMax) return std::nullopt;
  if (record.nextBlock > kScrubBlockMax && record.nextBlock != ScrubRecord::kObjectDone)
    return std::nullopt;
  for (uint8_t i = 0; i < listed; ++i) status.corruptObjects.push_back(getScrubObject(reader));
  const auto checksum = reader.get<uint64_t>();
  if (!reader.finished() || checksum != blockSum(bytes.data(), bytes.size() - sizeof checksum))
    return std::nullopt;
  return record;
}

ScrubRecord loadScrubRecord(const std::string& path) {
  if (access(path.c_str(), F_OK) != 0 && errno == ENOENT) return {};
  std::string bytes;
  std::string wrong = readSmallFile(path, kScrubRecordBytesMax, bytes);
  if (wrong.empty()) {
    if (auto record = decodeScrubRecord(bytes)) return *std::move(record);
    wrong = path + " is corrupt or has a newer format";
  }
  spdlog::warn("{}; the scrub schedule starts again", wrong);
  return {};
}

bool isScrubDue(const ScrubRecord& record, uint64_t intervalSeconds, uint64_t spread,
                int64_t nowSeconds) {
  constexpr int64_t kDaySeconds = 86400;
  if (intervalSeconds == 0) return false;
  const uint64_t interval = std::min(intervalSeconds, kScrubSecondsMax);
  const bool isFirst = record.status.finishedSeconds == 0;
  const int64_t since = isFirst ? record.createdSeconds : record.status.finishedSeconds;
  if (since > nowSeconds + kDaySeconds) return true;  // the clock was wrong
  return nowSeconds >= since + static_cast<int64_t>(isFirst ? spread % interval : interval);
}

}  // namespace trainfs::oss
