#include "tfs/bench/mount_probes.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "admin/cluster/mount_attributes.h"
#include "process/host_counters.h"
#include "tfs/doctor/host_load.h"
#include "tfs/status/stats_text.h"

namespace trainfs::tfs::bench {
namespace {

constexpr double kFirstRoundMebibytes = 2, kRoundGrowth = 4;
constexpr size_t kChainsReportedMax = 512;  // a rank's results must fit an extended attribute

// The counters of the mount and the node, as `tfs stats` and `tfs doctor` have them.
class NodeWatch {
 public:
  explicit NodeWatch(const MountProbe& probe)
      : point_(probe.mountPoint), stats_(readStats()), host_(readHost()) {}

  Stats change() const { return readStats().since(stats_); }

  void describe(const char* timer, StreamResult& result) const {
    const HostLoad load = loadBetween(host_, readHost());
    result.cpuBusy = load.cpuBusy.value_or(0);
    if (const LinkLoad* link = load.saturatedLink()) result.saturatedLink = link->describe();
    Stats stats = change();
    TimerFigures times = stats.timers[timer];
    times.add(stats.timers["ost.sync"]);
    const auto inServer = static_cast<double>(times.server + times.disk);
    result.serverShare = inServer / std::max(1.0, inServer + static_cast<double>(times.wire));
  }

 private:
  Stats readStats() const {
    const auto text = readMountAttribute(point_, "stats");
    return text ? parseStats(*text) : Stats();
  }
  static HostValues readHost() { return parseHostValues(readHostCounters()); }

  const std::string point_;
  const Stats stats_;
  const HostValues host_;
};

// The servers take data faster than their disks, so one fsync at the end could take any time. Each
// round writes what the rate so far can make durable in the time left.
void writeStream(ScratchFile& file, uint64_t bytesMax, Instant end, const Cancellation& cancelled) {
  for (double round = kFirstRoundMebibytes; round >= 1 && file.sizeBytes() < bytesMax;) {
    const Instant start = Clock::now();
    const uint64_t until =
        std::min(bytesMax, file.sizeBytes() + static_cast<uint64_t>(round) * kMiB);
    do {
      cancelled.check();
      file.appendMebibyte();
    } while (file.sizeBytes() < until && Clock::now() < end);
    file.sync();
    round *= std::min(kRoundGrowth, -secondsSince(end) / secondsSince(start));
  }
}

void summarize(const std::vector<ScratchFile>& files, const std::vector<uint64_t>& bytes,
               StreamResult& result) {
  for (size_t i = 0; i < files.size(); ++i) {
    result.bytes.count += static_cast<double>(bytes[i]);
    files[i].countByChain(bytes[i], result.bytesByChain);
  }
  while (result.bytesByChain.size() > kChainsReportedMax)
    result.bytesByChain.erase(std::ranges::min_element(
        result.bytesByChain, {}, [](const auto& entry) { return entry.second; }));
}

// Calls `use` with the numbers from 0 on, until the time is over or there are no more.
Amount forSmallFiles(const MountProbe& probe, uint64_t count, const Cancellation& cancelled,
                     const std::function<void(const char*, uint64_t, DataPattern&)>& use) {
  std::atomic<uint64_t> next = 0;
  const Instant start = Clock::now(), end = after(probe.seconds);
  onThreads(probe.allowance.threads, [&](size_t) {
    DataPattern pattern(kSmallFileBytes);
    do {
      cancelled.check();
      const uint64_t number = next++;
      if (number >= count) break;
      use(dataFileName(number).c_str(), number, pattern);
    } while (Clock::now() < end);
  });
  return {static_cast<double>(std::min(next.load(), count)), secondsSince(start)};
}

Descriptor openSmallFile(const MountProbe& probe, const char* name, int flags) {
  Descriptor file(openat(**probe.directory, name, flags | O_CLOEXEC, 0600));
  if (!file) throw systemFailure((flags & O_CREAT) != 0 ? "create a file" : "open a file", errno);
  return file;
}

}  // namespace

StreamResult writeStreams(const MountProbe& probe, std::vector<ScratchFile>& files,
                          const Cancellation& cancelled) {
  const Allowance& allowance = probe.allowance;
  const uint64_t bytesMax =
      (allowance.bytes - allowance.smallFiles * kSmallFileBytes) / allowance.threads / kMiB * kMiB;
  while (files.size() < allowance.threads) files.emplace_back(*probe.directory);
  const NodeWatch watch(probe);
  const Instant start = Clock::now(), end = after(probe.seconds);
  onThreads(files.size(), [&](size_t i) { writeStream(files[i], bytesMax, end, cancelled); });
  StreamResult result{.bytes = {.seconds = secondsSince(start)}};
  watch.describe("ost.write", result);
  std::vector<uint64_t> bytes;
  for (const ScratchFile& file : files) bytes.push_back(file.sizeBytes());
  summarize(files, bytes, result);
  return result;
}

// No cache of this node has the data: the writes have bypassed the page cache, and the client's
// caches store only what was read. The disk cache also ignores a file that is open for writing.
StreamResult readStreams(const MountProbe& probe, std::vector<ScratchFile>& files,
                         const Cancellation& cancelled) {
  for (const ScratchFile& file : files)
    posix_fadvise(*file.descriptor(), 0, 0, POSIX_FADV_DONTNEED);
  std::vector<uint64_t> bytes(files.size());
  const NodeWatch watch(probe);
  const Instant start = Clock::now(), end = after(probe.seconds);
  onThreads(files.size(), [&](size_t i) {
    do {
      cancelled.check();
      files[i].verifyMebibyte(bytes[i]);
      bytes[i] += kMiB;
    } while (bytes[i] < files[i].sizeBytes() && Clock::now() < end);
  });
  StreamResult result{.bytes = {.seconds = secondsSince(start)}};
  watch.describe("ost.read", result);
  summarize(files, bytes, result);
  auto counters = watch.change().counters;
  const uint64_t fetched = counters["bytes.fetched"] + counters["bytes.read_locally"];
  if (static_cast<double>(fetched) < 0.9 * result.bytes.count)
    throw Failure(EAGAIN, "the mount's counters do not show that the data came from the OSTs");
  return result;
}

Amount createSmallFiles(const MountProbe& probe, const Cancellation& cancelled) {
  const auto create = [&](const char* name, uint64_t number, DataPattern& pattern) {
    const Descriptor file = openSmallFile(probe, name, O_WRONLY | O_CREAT | O_EXCL);
    pattern.write(file, number, 0);
    if (fsync(*file) != 0) throw systemFailure("fsync", errno);
  };
  return forSmallFiles(probe, probe.allowance.smallFiles, cancelled, create);
}

bool forgetSmallFiles(const MountProbe& probe, const Cancellation& cancelled) {
  const Descriptor file = openSmallFile(probe, dataFileName(0).c_str(), O_RDWR);
  const int error = runProbes({&file}, client::MoveJobKind::kForgetDirectory, 0, cancelled).error;
  if (error != 0 && error != ENOTTY) throw systemFailure("empty the client's caches", error);
  return error == 0;
}

Amount statSmallFiles(const MountProbe& probe, uint64_t count, const Cancellation& cancelled) {
  return forSmallFiles(probe, count, cancelled, [&](const char* name, uint64_t, DataPattern&) {
    struct stat found{};
    if (fstatat(**probe.directory, name, &found, 0) != 0) throw systemFailure("stat", errno);
    if (found.st_size != kSmallFileBytes) throw Failure(EIO, "a file has the wrong size");
  });
}

// O_DIRECT bypasses the caches in memory, and the disk cache has only what was read before.
Amount readSmallFiles(const MountProbe& probe, uint64_t count, const Cancellation& cancelled) {
  const auto verify = [&](const char* name, uint64_t number, DataPattern& pattern) {
    pattern.verify(openSmallFile(probe, name, O_RDONLY | O_DIRECT), number, 0);
  };
  return forSmallFiles(probe, count, cancelled, verify);
}

void removeSmallFiles(const MountProbe& probe, uint64_t count, const Cancellation& cancelled) {
  for (uint64_t number = 0; number < count; ++number) {
    cancelled.check();
    unlinkat(**probe.directory, dataFileName(number).c_str(), 0);
  }
}

}  // namespace trainfs::tfs::bench
