#include "tree/file_origin.h"

#include <tuple>

#include "striping/layout_text.h"
#include "tree/bucket_tasks.h"

namespace trainfs::tfs {
namespace {

constexpr int kOriginRetriesMax = 3;

}  // namespace

bool FileOrigin::provesSameData(const FileOrigin& other) const {
  const auto fieldsOf = [](const FileOrigin& of) {
    return std::tie(of.object.bucket, of.object.key, of.object.etag, of.sizeBytes);
  };
  return isClean && other.isClean && fieldsOf(*this) == fieldsOf(other);
}

Result<FileOrigin> askOrigin(int file) {
  for (int retries = 0;; ++retries) {
    const BucketReply reply = callBucket(file, [](auto request) { request.setState(); });
    if (reply.error() == EIO && retries < kOriginRetriesMax) continue;  // the client has crashed
    if (reply.error() == ENOTTY || reply.error() == EOPNOTSUPP) return FileOrigin{};
    if (reply.error() != 0) return Errno(reply.error());
    const auto state = reply.get().getFile();
    const auto origin = state.getOrigin();
    return FileOrigin{.object = {.bucket = origin.getBucket().cStr(),
                                 .key = origin.getKey().cStr(),
                                 .version = origin.getVersion().cStr(),
                                 .etag = origin.getEtag().cStr(),
                                 .isExported = state.getExported() || state.getKept()},
                      .sizeBytes = origin.getSizeBytes(),
                      .isReleased = state.getReleased(),
                      .isClean = !state.getDirty() && origin.getEtag().size() != 0};
  }
}

bool isReleasedLayout(const std::string& layoutText) {
  return striping::parseLayout(layoutText, striping::StateFields::kKeep).layout.released;
}

}  // namespace trainfs::tfs
