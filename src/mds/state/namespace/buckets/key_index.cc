#include "mds/state/namespace/buckets/key_index.h"

#include <xxhash.h>

#include <algorithm>
#include <string>

#include "mds/state/model/keys.h"
#include "mds/state/model/record_codec.h"
#include "mds/state/namespace/buckets/origins.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kKeyExportsVersion = 1;
// More than one, because commits can arrive in another order than their uploads.
constexpr size_t kExportsPerKeyMax = 8;

struct KeyExports {
  std::vector<uint64_t> versions, begun;  // the oldest first
};

uint64_t hashOfTexts(const auto&... texts) {
  Writer writer;
  (writer.putString(texts), ...);
  const auto joined = writer.take();
  return XXH3_64bits(joined.data(), joined.size());
}

// The keys of a folder are neighbours, so an import changes few pages.
ObjectKeyHash hashOfObjectKey(const Origin& origin) {
  const size_t slash = origin.key.rfind('/');
  const auto folder = origin.key.substr(0, slash == std::string::npos ? 0 : slash);
  return {hashOfTexts(origin.bucket, folder), hashOfTexts(origin.key)};
}

uint64_t hashOfObjectVersion(const Origin& origin) {
  return hashOfTexts(origin.key, origin.version, origin.etag);
}

// A corrupt record counts as none, so its versions are foreign.
KeyExports findKeyExports(const View& view, const Origin& origin) {
  KeyExports exports;
  const auto stored = view.get(exportsKey(hashOfObjectKey(origin)));
  if (!stored) return exports;
  RecordDecoder decoder(*stored);
  decoder(exports.versions, exports.begun);
  return decoder.version() == kKeyExportsVersion && decoder.finished() ? exports : KeyExports{};
}

void putKeyExports(Txn& txn, const Origin& origin, const KeyExports& exports) {
  RecordEncoder encoder(kKeyExportsVersion);
  encoder(exports.versions, exports.begun);
  txn.put(exportsKey(hashOfObjectKey(origin)), encoder.take());
}

void appendExport(std::vector<uint64_t>& all, uint64_t latest) {
  std::erase(all, latest);
  if (all.size() >= kExportsPerKeyMax) all.erase(all.begin());
  all.push_back(latest);
}

// For a file that was exported at a lower level, or has been restored from a backup. The agent also
// checks that the object has the metadata of an export.
void noteEarlierExport(Txn& txn, const OriginRecord& record) {
  if ((record.exported || record.kept) && findKeyExports(txn, record.origin).versions.empty())
    noteExported(txn, record.origin, 0);
}

}  // namespace

void addFileOfKey(Txn& txn, InodeId file, const OriginRecord& record) {
  if (record.origin.etag.empty() || !hasSafeBuckets(txn) || isFileOfKey(txn, file, record.origin))
    return;
  txn.put(objectFileKey(hashOfObjectKey(record.origin), file), {});
  noteEarlierExport(txn, record);
}

void removeFileOfKey(Txn& txn, InodeId file, const OriginRecord& record) {
  if (!hasSafeBuckets(txn)) return;
  if (!isFileOfKey(txn, file, record.origin)) noteEarlierExport(txn, record);
  txn.erase(objectFileKey(hashOfObjectKey(record.origin), file));
}

bool isFileOfKey(const View& view, InodeId file, const Origin& origin) {
  return view.get(objectFileKey(hashOfObjectKey(origin), file)).has_value();
}

std::vector<InodeId> filesOfKey(const View& view, const Origin& origin, InodeId after,
                                size_t most) {
  const auto hash = hashOfObjectKey(origin);
  std::vector<InodeId> files;
  view.scan(objectFileKey(hash, after) + '\0', objectFilesPrefix(hash),
            [&](std::string_view key, std::string_view /*value*/) {
              files.push_back(inodeOfObjectFileKey(key));
              return files.size() < most;
            });
  return files;
}

void noteExportBegun(Txn& txn, const Origin& planned, uint64_t exportId) {
  if (!hasSafeBuckets(txn)) return;
  auto exports = findKeyExports(txn, planned);
  appendExport(exports.begun, exportId);
  putKeyExports(txn, planned, exports);
}

void noteExported(Txn& txn, const Origin& origin, uint64_t endedId) {
  if (!hasSafeBuckets(txn)) return;
  auto exports = findKeyExports(txn, origin);
  appendExport(exports.versions, hashOfObjectVersion(origin));
  std::erase(exports.begun, endedId);
  putKeyExports(txn, origin, exports);
}

bool isOwnExport(const View& view, const Origin& origin, uint64_t exportId) {
  const auto exports = findKeyExports(view, origin);
  return std::ranges::count(exports.versions, hashOfObjectVersion(origin)) != 0 ||
         std::ranges::count(exports.begun, exportId) != 0;
}

}  // namespace trainfs::mds
