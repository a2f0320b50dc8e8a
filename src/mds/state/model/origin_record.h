// What an MDT stores about S3 buckets, from kLevelBuckets on: the origin of a file, and on MDT0 the
// links. docs/formats/mdt.md has the formats, and docs/design/buckets.md the rules. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "trainfs/types.h"

namespace trainfs::mds {

inline constexpr size_t kBucketNameBytesMax = 64, kOriginTextBytesMax = 1024;
inline constexpr size_t kBucketLinksMax = 256;
inline constexpr int64_t kOriginPinSeconds = int64_t{24} * 60 * 60;

// One version of an S3 object.
struct Origin {
  std::string bucket;   // the name in the agents' configuration
  std::string key;      // below the configured prefix
  std::string version;  // empty: the bucket has no versioning
  std::string etag;     // empty: there is no object yet
  uint64_t sizeBytes = 0;
  friend bool operator==(const Origin&, const Origin&) = default;
};

struct OriginRecord {
  Origin origin;
  bool dirty = false;     // the file may differ from the object
  bool exported = false;  // the object was uploaded from this file
  int64_t restoredSeconds = 0;
  uint64_t exportId = 0;  // of the uploads that have begun since the last commit; 0: none
  uint64_t attempt = 0;   // of the last of those; 0: the file may have changed since it began

  // From kLevelSafeBuckets on.
  bool kept = false;               // as for `exported`, but the object is not from this file
  bool hadData = false;            // it was released while it was part of a snapshot
  int64_t pinnedUntilSeconds = 0;  // no release until then: an export may overwrite the object
  uint64_t cleanLayout = 0;        // not 0: only its write marks make it dirty so far (unwritten.h)

  // Its data must survive the deletion or an overwrite of the object.
  bool isKept() const { return exported || kept || hadData; }
  friend bool operator==(const OriginRecord&, const OriginRecord&) = default;
};

struct BucketLink {
  std::string bucket;
  InodeId directory;
  std::string source;
  bool versioned = false;
  int64_t refreshedSeconds = 0;
  uint64_t conflicts = 0, skipped = 0;
  std::string endpoint = {};  // of the store, from kLevelSafeBuckets on; empty: unknown
};

// For a RecordCodec.
void originFields(auto& codec, auto& origin) {
  codec.text(origin.bucket, kBucketNameBytesMax);
  codec.text(origin.key, kOriginTextBytesMax);
  codec.text(origin.version, kOriginTextBytesMax);
  codec.text(origin.etag, kOriginTextBytesMax);
  codec(origin.sizeBytes);
}

void bucketLinkFields(auto& codec, auto& link) {
  codec.text(link.bucket, kBucketNameBytesMax);
  codec(link.directory, link.source);
  codec.flag(link.versioned);
  codec(link.refreshedSeconds, link.conflicts, link.skipped);
}

// Whether it can be stored: the bucket and the key are not empty, and nothing exceeds its limit.
bool isValid(const Origin& origin);
// Whether they differ at most in the version ID.
bool haveSameBytes(const Origin& one, const Origin& other);
// The same, but two version IDs must be equal too.
bool mayBeSameVersion(const Origin& one, const Origin& other);

inline constexpr std::string_view kOriginsPrefix = "F", kBucketLinksPrefix = "Cbucket/";
std::string originKey(InodeId inode);
std::string bucketLinkKey(std::string_view bucket);

// The decoders return nullopt for a corrupt record.
std::string encodeOrigin(const OriginRecord& record);
std::optional<OriginRecord> decodeOrigin(std::string_view bytes);
std::string encodeBucketLink(const BucketLink& link);
std::optional<BucketLink> decodeBucketLink(std::string_view bytes);

}  // namespace trainfs::mds
