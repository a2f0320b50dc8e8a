#include "mds/state/model/quota_record.h"

#include <kj/debug.h>

#include "mds/state/model/record_codec.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kQuotaVersion = 2;

void requireVersion(uint8_t version, uint32_t id) {
  KJ_REQUIRE(version <= kQuotaVersion,
             "the quota record has a newer version than this program supports", id, version,
             kQuotaVersion);
  KJ_REQUIRE(version != 0, "corrupt quota record: invalid version", id);
}

void quotaFields(auto& codec, auto& quota) {
  for (auto* of : {&quota.bytes, &quota.inodes}) {
    codec(of->used, of->soft, of->hard, of->graceEnds);
    codec.since(2, of->elsewhere);
  }
}

}  // namespace

std::string encodeQuota(const Quota& quota) {
  RecordEncoder encoder(kQuotaVersion);
  quotaFields(encoder, quota);
  return encoder.take();
}

Quota decodeQuota(uint32_t id, std::string_view bytes) {
  RecordDecoder decoder(bytes);
  requireVersion(decoder.version(), id);
  Quota quota{.id = id};
  quotaFields(decoder, quota);
  KJ_REQUIRE(decoder.finished(), "corrupt quota record", id, bytes.size());
  return quota;
}

std::string encodeQuotaGrace(const QuotaGrace& grace) {
  return Writer().put(kQuotaVersion).put(grace.bytesSeconds).put(grace.inodesSeconds).take();
}

QuotaGrace decodeQuotaGrace(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  requireVersion(decoder.version(), 0);
  QuotaGrace grace;
  decoder(grace.bytesSeconds, grace.inodesSeconds);
  KJ_REQUIRE(decoder.finished(), "corrupt quota grace period record", bytes.size());
  return grace;
}

}  // namespace trainfs::mds
