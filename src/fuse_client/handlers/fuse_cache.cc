#include "fuse_client/handlers/fuse_cache.h"

#include <array>
#include <cstring>
#include <memory>

#include "client/disk_cache/disk_cache.h"
#include "client/ops/data_ops.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "trainfs/process/metrics.h"

namespace trainfs::client {

namespace {

struct DiskCacheCounter {
  const char* name;
  const char* help;
  std::atomic<uint64_t> disk::CacheCounters::* value;
};
constexpr std::array<DiskCacheCounter, 8> kDiskCacheCounters = {{
    {"hit_bytes", "Bytes read from the disk cache.", &disk::CacheCounters::hitBytes},
    {"miss_bytes", "Cacheable bytes that reads did not find in the disk cache.",
     &disk::CacheCounters::missBytes},
    {"stored_bytes", "Bytes written to the disk cache.", &disk::CacheCounters::storedBytes},
    {"evicted_bytes", "Bytes evicted from the disk cache.", &disk::CacheCounters::evictedBytes},
    {"skipped_bytes", "Bytes not stored because the cache disk was too slow.",
     &disk::CacheCounters::skippedBytes},
    {"checksum_errors", "Reads of the disk cache that found a checksum mismatch.",
     &disk::CacheCounters::checksumErrors},
    {"io_errors", "Failed reads and writes of the cache disk.", &disk::CacheCounters::ioErrors},
    {"timeouts", "Operations on the cache disk that timed out.", &disk::CacheCounters::timeouts},
}};

// The kernel has checked the permission to read when it opened the file.
Status mayControlCache(CacheOp op, uint32_t uid, const KernelHandle* file) {
  const bool onFile = op != CacheOp::kUnpinAll && op != CacheOp::kDropAll;
  if (onFile && file == nullptr) return Errno(EISDIR);
  if (onFile && !file->file.mappable) return Errno(EBADF);
  const bool forUsers = op == CacheOp::kQuery || op == CacheOp::kWarm || op == CacheOp::kDrop;
  if (uid != 0 && !forUsers) return Errno(EPERM);
  return Done{};
}

// A warm-up reads the file, and so restores it.
void runCacheCall(const RequestPtr& request, const InodePtr& inode, const CacheCall& call,
                  const TransferPtr& transfer) {
  const Answer<CacheCall> reply = [request](Result<CacheCall> result) {
    if (!result) return request->error(result.error().code());
    request->ioctlDone(std::as_bytes(std::span(&*result, 1)));
  };
  auto finish = [=](Result<CacheCall> result) {
    if (result.errnoOrZero() != kFileIsReleased) return reply(result);
    ops::repeatAfterRestore(request, inode, transfer, reply,
                            [=] { runCacheCall(request, inode, call, transfer); });
  };
  request->client().diskCache()->control(inode, call, request->identity().uid == 0,
                                         std::move(finish), transfer);
}

}  // namespace

void controlCache(fuse_req_t req, fuse_ino_t node, fuse_file_info* file, const void* in) {
  const auto request = Request::begin(req);
  auto& client = request->client();
  const KernelHandle* handle = file == nullptr ? nullptr : handleOf(*request, file);
  if (request->answered()) return;
  CacheCall call;
  std::memcpy(&call, in, sizeof call);
  const uint32_t uid = request->identity().uid;
  if (client.diskCache() == nullptr) return request->error(ENODEV);
  if (auto allowed = mayControlCache(call.op, uid, handle); !allowed)
    return request->error(allowed.error().code());

  const auto inode = client.inodes().obtain(inodeOf(req, node));
  const auto transfer = std::make_shared<Transfer>(nullptr, nullptr);
  request->onGiveUp(ops::withdrawal(client, inode, transfer, ops::Direction::kRead));
  auto run = [request, inode, call, transfer] { runCacheCall(request, inode, call, transfer); };
  if (uid == 0 || call.op != CacheOp::kDrop) return run();
  auto& attributes = client.files().attributes();
  attributes.getOrEstimate(inode, [request, uid, run](Result<Inodes::Taken> taken) {
    if (!taken) return request->error(taken.error().code());
    if (taken->attributes.uid != uid) return request->error(EPERM);
    run();
  });
}

std::string diskCacheStatus(Client& client) {
  const DiskCache* cache = client.diskCache();
  if (cache == nullptr) return "state\toff\n";
  const auto figures = cache->figures();
  std::string text;
  auto add = [&text](std::string_view name, const std::string& value) {
    text.append(name).append("\t").append(value).append("\n");
  };
  add("state", figures.trouble.empty() ? "active" : "suspended");
  add("reason", figures.trouble);
  add("directory", figures.directory);
  add("capacity_bytes", std::to_string(figures.capacityBytes));
  add("limit_bytes", std::to_string(figures.limitBytes));
  add("used_bytes", std::to_string(figures.used.bytes));
  add("pinned_bytes", std::to_string(figures.used.pinnedBytes));
  add("entries", std::to_string(figures.used.entries));
  add("clock", std::to_string(figures.clock));
  for (const auto& counter : kDiskCacheCounters)
    add(counter.name, std::to_string(cache->counters().*counter.value));
  return text;
}

std::string diskCacheStatistics(Client& client) {
  std::string text;
  if (const DiskCache* cache = client.diskCache())
    for (const auto& counter : kDiskCacheCounters)
      appendCounter(text, std::string("disk_cache.") + counter.name,
                    cache->counters().*counter.value);
  return text;
}

void fillDiskCacheMetrics(MetricsPage& page, const std::string& mountPoint, Client& client) {
  const DiskCache* cache = client.diskCache();
  if (cache == nullptr) return;
  const MetricsPage::Labels mount{{"mount", mountPoint}};
  const std::string prefix = "trainfs_client_disk_cache_";
  for (const auto& counter : kDiskCacheCounters)
    page.counter(prefix + counter.name + "_total", counter.help, mount,
                 cache->counters().*counter.value);
  const auto figures = cache->figures();
  auto gauge = [&](const char* name, const char* help, uint64_t value) {
    page.gauge(prefix + name, help, mount, static_cast<double>(value));
  };
  gauge("active", "1 while the disk cache is in use, 0 while it is suspended.",
        figures.trouble.empty() ? 1 : 0);
  gauge("limit_bytes", "Size of the disk cache, or less if its disk lacks free space.",
        figures.limitBytes);
  gauge("used_bytes", "Disk space that the disk cache uses.", figures.used.bytes);
  gauge("pinned_bytes", "Disk space of pinned data.", figures.used.pinnedBytes);
}

}  // namespace trainfs::client
