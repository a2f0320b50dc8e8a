#include "mds/state/model/origin_record.h"

#include "mds/state/model/keys.h"
#include "mds/state/model/record_codec.h"

namespace trainfs::mds {
namespace {

// A record has version 1 unless it uses a newer field.
constexpr uint8_t kOriginVersion = 2, kBucketLinkVersion = 2;

void originRecordFields(auto& codec, auto& record) {
  originFields(codec, record.origin);
  codec.flag(record.dirty);
  codec.flag(record.exported);
  codec(record.restoredSeconds, record.exportId, record.attempt);
  codec.since(2, record.kept, record.hadData, record.pinnedUntilSeconds, record.cleanLayout);
  codec.require(codec.version() >= 1 && codec.version() <= kOriginVersion);
}

void bucketLinkRecordFields(auto& codec, auto& link) {
  bucketLinkFields(codec, link);
  codec.since(2, link.endpoint);
  codec.require(codec.version() >= 1 && codec.version() <= kBucketLinkVersion);
}

}  // namespace

bool isValid(const Origin& origin) {
  return !origin.bucket.empty() && origin.bucket.size() <= kBucketNameBytesMax &&
         !origin.key.empty() && origin.key.size() <= kOriginTextBytesMax &&
         origin.version.size() <= kOriginTextBytesMax &&
         origin.etag.size() <= kOriginTextBytesMax && origin.sizeBytes <= kFileBytesMax;
}

bool haveSameBytes(const Origin& one, const Origin& other) {
  return one.bucket == other.bucket && one.key == other.key && !one.etag.empty() &&
         one.etag == other.etag && one.sizeBytes == other.sizeBytes;
}

bool mayBeSameVersion(const Origin& one, const Origin& other) {
  return haveSameBytes(one, other) &&
         (one.version == other.version || one.version.empty() || other.version.empty());
}

std::string originKey(InodeId inode) {
  return inodeKey(inode).replace(0, kInodesPrefix.size(), kOriginsPrefix);
}

std::string bucketLinkKey(std::string_view bucket) {
  return std::string(kBucketLinksPrefix).append(bucket);
}

std::string encodeOrigin(const OriginRecord& record) {
  const bool isNew =
      record.kept || record.hadData || record.pinnedUntilSeconds != 0 || record.cleanLayout != 0;
  RecordEncoder encoder(isNew ? kOriginVersion : uint8_t{1});
  originRecordFields(encoder, record);
  return encoder.take();
}

std::optional<OriginRecord> decodeOrigin(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  OriginRecord record;
  originRecordFields(decoder, record);
  if (!decoder.finished()) return std::nullopt;
  return record;
}

std::string encodeBucketLink(const BucketLink& link) {
  RecordEncoder encoder(link.endpoint.empty() ? uint8_t{1} : kBucketLinkVersion);
  bucketLinkRecordFields(encoder, link);
  return encoder.take();
}

std::optional<BucketLink> decodeBucketLink(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  BucketLink link;
  bucketLinkRecordFields(decoder, link);
  if (!decoder.finished()) return std::nullopt;
  return link;
}

}  // namespace trainfs::mds
