#include "fuse_client/handlers/fuse_mount.h"

#include <linux/fs.h>
#include <malloc.h>

#include <algorithm>

#include "base/server_list.h"
#include "client/activity/activity_meter.h"
#include "client/memory_cache/usable_memory.h"
#include "client/unmount.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/kernel/thread_progress.h"
#include "fuse_client/mount/remount.h"
#include "process/host_counters.h"

namespace trainfs::client {

namespace {

constexpr size_t kHeaderBytes = 4096;  // the space that libfuse needs before the data of a write
static_assert(kHeaderBytes >= BufferPool::kShiftBytes);
static_assert(kRequestBytesMax == WriteBuffers::kBytes);  // ReceiveLoop receives into both

AccessTimes::Policy accessTimePolicyOf(const MountOptions& options) {
  auto has = [&](const char* option) {
    return std::ranges::find(options.kernelOptions, option) != options.kernelOptions.end();
  };
  const bool files = !options.readOnly && !has("noatime");
  return {.files = files, .directories = files && !has("nodiratime")};
}

// By itself glibc returns only the top of a heap to the kernel. Trimming visits all free memory, so
// it waits until a quarter of the inodes have gone.
void trimHeap(size_t inodes, size_t& peakInodes) {
  constexpr size_t kFreedInodesMin = 1024;
  peakInodes = std::max(peakInodes, inodes);
  if (peakInodes - inodes < std::max(kFreedInodesMin, peakInodes / 4)) return;
  malloc_trim(0);
  peakInodes = inodes;
}

}  // namespace

FuseMount::FuseMount(const MdsClientOptions& mds, const DataClientOptions& data,
                     const MountOptions& options, MountRecords& records, MountControl& control,
                     Restart restart)
    : records_(records),
      client_(mds, data),
      sizeRefresh_(options.mountPoint, client_.alarms()),
      buffers_(std::make_shared<BufferPool>(kRequestBytesMax + kHeaderBytes)),
      relay_({[this](ToolQuery query, Answer<std::string> answer) {
                client_.mds().query(query, std::move(answer));
              },
              mds.keyring}),
      throttle_({[this] { return !client_.recalls().isEmpty(); },
                 [](int thread) { return callerState(thread).killed; }}),
      locking_(options.snapshot && options.locking == Locking::kCluster ? Locking::kLocal
                                                                        : options.locking),
      control_(control),
      restart_(std::move(restart)) {
  if (options.snapshot) {
    client_.serveSnapshot();
    client_.inodes().hideRoot();
  }
  client_.activity().setHooks({[this] { return facts(); }, [this] { throttle_.startAll(); }});
  client_.lostChanges().setProcessList(listProcesses);
  client_.inodes().entries().setLimit(options.entryCache);
  follow(options);
}

void FuseMount::start() {
  UpperCache& kernel = isSnapshot() ? static_cast<UpperCache&>(snapshotCache_) : invalidator_;
  client_.start(kernel, [this, peakInodes = size_t{0}]() mutable {
    implicitHandles_.closeIdle();
    secondTries_.dropOld();
    relay_.dropOld();
    streaming_.tick();
    resizes_.dropOld(Resizes::Clock::now());
    recordServers();
    if (client_.key().needsGrants()) updateHandleRecords(*this, false);
    trimHeap(client_.inodes().figures().known, peakInodes);
  });
}

// What `tfs doctor` checks of the kernel.
std::string FuseMount::facts() {
  std::string text;
  const KernelFeatures& kernel = kernelFeatures_;
  if (!kernel.probes.isEmpty()) return text;
  appendHostValue(text, "fuse.minor", kernel.protocolMinor);
  appendHostValue(text, "fuse.readahead", kernel.whyNoReadahead.empty() ? 1 : 0);
  appendHostValue(text, "fuse.maps_direct_io", kernel.mapsDirectIo ? 1 : 0);
  appendHostValue(text, "fuse.resend", kernel.resendsRequests ? 1 : 0);
  appendHostValue(text, "io_uring", whyEpollBackend().empty() ? 1 : 0);
  return text;
}

void FuseMount::recordServers() {
  client_.mds().servers([this](Result<std::vector<HostPort>> servers) {
    if (servers) records_.setText(TextRecord::Topic::kServers, serverListText(*servers));
  });
}

FuseMount::~FuseMount() {
  throttle_.stop();
  moveJobs_.stop();
  unsharer_.stop();
  client_.stop();
}

void FuseMount::follow(const MountOptions& options) {
  readOnly_ = options.readOnly;
  // With -o sync, the kernel itself adds O_DSYNC to each write.
  const bool syncs = (mountFlags(options) & (MS_SYNCHRONOUS | MS_DIRSYNC)) != 0;
  syncsWrites_ = (mountFlags(options) & MS_SYNCHRONOUS) != 0;
  if (syncsDirectories_.exchange(syncs) != syncs)
    syncs ? suspendQueueing(client_) : resumeQueueing(client_);
  client_.activity().callers().setVariables(options.jobVariables);
  client_.accessTimes().setPolicy(accessTimePolicyOf(options));
  const uint64_t memoryBytes = usableMemoryBytes();
  client_.readAhead().setWindow(options.readaheadKib * kKiB, memoryBytes);
  // Under strict overcommit, no memory is spare: what the cache has, jobs cannot allocate. And
  // a hole that a program punches into a shared buffer could end the client with SIGBUS.
  const uint64_t spareBytes = uncommittedBytes() ? 0 : memoryBytes;
  const auto bytesOf = [spareBytes](MemoryCacheSize size) {
    return size.isPercent ? spareBytes / 100 * size.value : size.value;
  };
  sharedBuffers_.table.setLimit(bytesOf(options.sharedBuffers));
  client_.readAhead().setMemoryCache(bytesOf(options.memoryCache));
  streaming_.configure(options, client_.readAhead().hasMemoryCache(), memoryBytes);
}

}  // namespace trainfs::client
