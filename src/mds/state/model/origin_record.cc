#include "mds/state/model/origin_record.h"

#include "mds/state/model/keys.h"
#include "mds/state/model/record_codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kOriginVersion = 1, kBucketLinkVersion = 1;

void originRecordFields(auto& codec, auto& record) {
  originFields(codec, record.origin);
  codec.flag(record.dirty);
  codec.flag(record.exported);
  codec(record.restoredSeconds, record.exportId, record.attempt);
}

}  // namespace

bool isValid(const Origin& origin) {
  return !origin.bucket.empty() && origin.bucket.size() <= kBucketNameBytesMax &&
         !origin.key.empty() && origin.key.size() <= kOriginTextBytesMax &&
         origin.version.size() <= kOriginTextBytesMax &&
         origin.etag.size() <= kOriginTextBytesMax && origin.sizeBytes <= kFileBytesMax;
}

std::string originKey(InodeId inode) {
  return inodeKey(inode).replace(0, kInodesPrefix.size(), kOriginsPrefix);
}

std::string bucketLinkKey(std::string_view bucket) {
  return std::string(kBucketLinksPrefix).append(bucket);
}

std::string encodeOrigin(const OriginRecord& record) {
  RecordEncoder encoder(kOriginVersion);
  originRecordFields(encoder, record);
  return encoder.take();
}

std::optional<OriginRecord> decodeOrigin(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  OriginRecord record;
  originRecordFields(decoder, record);
  if (decoder.version() != kOriginVersion || !decoder.finished()) return std::nullopt;
  return record;
}

std::string encodeBucketLink(const BucketLink& link) {
  RecordEncoder encoder(kBucketLinkVersion);
  bucketLinkFields(encoder, link);
  return encoder.take();
}

std::optional<BucketLink> decodeBucketLink(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  BucketLink link;
  bucketLinkFields(decoder, link);
  if (decoder.version() != kBucketLinkVersion || !decoder.finished()) return std::nullopt;
  return link;
}

}  // namespace trainfs::mds
