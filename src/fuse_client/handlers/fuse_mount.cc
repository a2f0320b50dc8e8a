#include "fuse_client/handlers/fuse_mount.h"

#include <algorithm>

namespace trainfs::client {

namespace {

constexpr size_t kHeaderBytes = 4096;  // the space that libfuse needs before the data of a write
static_assert(kHeaderBytes >= BufferPool::kShiftBytes);

AccessTimes::Policy accessTimePolicyOf(const MountOptions& options) {
  auto has = [&](const char* option) {
    return std::ranges::find(options.kernelOptions, option) != options.kernelOptions.end();
  };
  const bool files = !options.readOnly && !has("noatime");
  return {.files = files, .directories = files && !has("nodiratime")};
}

}  // namespace

FuseMount::FuseMount(const MdsClientOptions& mds, const DataClientOptions& data,
                     const MountOptions& options)
    : client_(mds, data),
      buffers_(std::make_shared<BufferPool>(kRequestBytesMax + kHeaderBytes)),
      locking_(options.locking) {
  if (options.passthrough) passthrough_.want();
  client_.inodes().entries().setLimit(options.entryCache);
  follow(options);
  client_.start(invalidator_, [this] { secondTries_.dropOld(); });
}

FuseMount::~FuseMount() {
  client_.stop();
}

void FuseMount::follow(const MountOptions& options) {
  client_.accessTimes().setPolicy(accessTimePolicyOf(options));
  client_.readAhead().setWindow(options.readaheadKib * kKiB);
  streaming_.setWhich(options.streamed);
}

}  // namespace trainfs::client
