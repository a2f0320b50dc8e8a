#include "mds/state/model/quota_record.h"

#include <kj/debug.h>

#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kQuotaVersion = 2;

uint8_t requireVersion(Reader& reader, uint32_t id) {
  auto version = reader.get<uint8_t>();
  KJ_REQUIRE(version <= kQuotaVersion,
             "the quota record has a newer version than this program supports", id, version,
             kQuotaVersion);
  KJ_REQUIRE(version != 0, "corrupt quota record: invalid version", id);
  return version;
}

}  // namespace

std::string encodeQuota(const Quota& quota) {
  Writer writer;
  writer.put(kQuotaVersion);
  for (auto* of : {&quota.bytes, &quota.inodes})
    writer.put(of->used).put(of->soft).put(of->hard).put(of->graceEnds).put(of->elsewhere);
  return writer.take();
}

Quota decodeQuota(uint32_t id, std::string_view bytes) {
  Reader reader(bytes);
  auto version = requireVersion(reader, id);
  Quota quota{.id = id};
  for (auto* of : {&quota.bytes, &quota.inodes}) {
    of->used = reader.get<uint64_t>();
    of->soft = reader.get<uint64_t>();
    of->hard = reader.get<uint64_t>();
    of->graceEnds = reader.get<int64_t>();
    if (version >= 2) of->elsewhere = reader.get<uint64_t>();
  }
  KJ_REQUIRE(reader.finished(), "corrupt quota record", id, bytes.size());
  return quota;
}

std::string encodeQuotaGrace(const QuotaGrace& grace) {
  return Writer().put(kQuotaVersion).put(grace.bytesSeconds).put(grace.inodesSeconds).take();
}

QuotaGrace decodeQuotaGrace(std::string_view bytes) {
  Reader reader(bytes);
  requireVersion(reader, 0);
  QuotaGrace grace;
  grace.bytesSeconds = reader.get<uint64_t>();
  grace.inodesSeconds = reader.get<uint64_t>();
  KJ_REQUIRE(reader.finished(), "corrupt quota grace period record", bytes.size());
  return grace;
}

}  // namespace trainfs::mds
