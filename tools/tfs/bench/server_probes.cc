#include "tfs/bench/server_probes.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "trainfs/base/host_port.h"
#include "trainfs/base/socket_address.h"

namespace trainfs::tfs::bench {
namespace {

using client::MoveJobKind;

// An OSS starts to flush an object after 8 MiB. Less than that stays in its memory until the fsync,
// so the fsync alone shows the disk, however slow the link is.
constexpr uint64_t kBurstMebibytesMax = 7;
// It also flushes an object that has been idle for 5 s.
constexpr double kBurstSecondsMax = 4;
constexpr double kWriteShare = 0.6;  // of a disk's time
constexpr size_t kDiskReaders = 4;
static_assert(kDisksAtOnce * kDiskReaders <= client::kMoveJobsPerUserMax);

ProbeResult requireProbe(ProbeResult result) {
  if (result.error == ENOTTY) throw Failure(ENOTTY, kClientTooOld);
  if (result.error != 0) throw systemFailure("read", result.error);
  return result;
}

// Unlike a write, a probe can be cancelled if the OST is unreachable.
void requireReply(const ScratchFile& file, double seconds, const Cancellation& cancelled) {
  const auto result =
      runProbes({&file.descriptor()}, MoveJobKind::kProbeRoundTrip, 0, cancelled, after(seconds));
  if (result.error == ETIMEDOUT)
    throw Failure(ETIMEDOUT, "no reply; see 'tfs check osts' on that node");
  requireProbe(result);
}

// The OSTs of a group take each action together, so that no fsync queues behind data on the link.
class DiskRun {
 public:
  DiskRun(DiskGroup& group, const Cancellation& cancelled)
      : group_(group), cancelled_(cancelled), disks_(group.tasks.size()) {}

  std::vector<DiskOutcome> run(const Descriptor& directory) {
    const Instant start = Clock::now();
    onEachDisk([&](Disk& disk, const OstTask& task) {
      disk.files.emplace_back(directory, task.ost);
      requireReply(disk.files.front(), group_.replySeconds, cancelled_);
      while (disk.files.size() < kDiskFiles) disk.files.emplace_back(directory, task.ost);
    });
    writeBursts(after(group_.seconds * kWriteShare, start));
    onEachDisk([&](Disk& disk, const OstTask&) {
      disk.coldness = evictFromServers(disk.files, cancelled_);
    });
    onEachDisk([&](Disk& disk, const OstTask&) { readCold(disk); });
    std::vector<DiskOutcome> outcomes;
    for (size_t i = 0; i < disks_.size(); ++i) {
      const Disk& disk = disks_[i];
      DiskResult result{.ost = group_.tasks[i].ost, .whyNot = disk.coldness.whyWarm};
      if (!disk.failure) result.readRate = disk.read.rate();
      if (!disk.failure && disk.coldness.hasDevice) result.writeRate = disk.written.rate();
      if (result.writeRate == 0 && result.whyNot.empty())
        result.whyNot = "the data has reached the OSS too slowly to time its flush";
      outcomes.push_back({result, disk.failure});
    }
    return outcomes;
  }

 private:
  struct Disk {
    std::vector<ScratchFile> files;
    uint64_t burstMebibytes = 0;  // of each file
    bool isDirty = false;
    Amount written, read;
    Coldness coldness;
    Failure failure;
  };

  void onEachDisk(const std::function<void(Disk&, const OstTask&)>& action) {
    onThreads(disks_.size(), [&](size_t i) {
      if (disks_[i].failure) return;
      group_.isWaiting[i] = true;
      try {
        action(disks_[i], group_.tasks[i]);
      } catch (const Failure& failure) {
        disks_[i].failure = failure;
      }
      group_.isWaiting[i] = false;
    });
    cancelled_.check();
  }

  // The bursts grow while the time allows it. Only the largest count, because each fsync also has a
  // fixed cost.
  void writeBursts(Instant end) {
    for (uint64_t mebibytes = 1; mebibytes != 0;) {
      const Instant start = Clock::now();
      std::atomic<bool> hasRoom = false;
      onEachDisk([&](Disk& disk, const OstTask& task) {
        const uint64_t left = (task.bytes / kDiskFiles - disk.files[0].sizeBytes()) / kMiB;
        const uint64_t burst = std::min(mebibytes, left);
        if (burst < disk.burstMebibytes) return;
        if (burst > disk.burstMebibytes) disk.written = {};
        disk.burstMebibytes = burst;
        disk.isDirty = hasRoom = true;
        onThreads(kDiskFiles, [&](size_t i) {
          for (uint64_t done = 0; done < burst; ++done) disk.files[i].appendMebibyte();
        });
      });
      const bool isUnflushed = secondsSince(start) < kBurstSecondsMax;
      onEachDisk([isUnflushed](Disk& disk, const OstTask&) {
        if (!std::exchange(disk.isDirty, false)) return;
        const Instant syncStart = Clock::now();
        onThreads(kDiskFiles, [&](size_t i) { disk.files[i].sync(); });
        if (!isUnflushed) return;
        disk.written.seconds += secondsSince(syncStart);
        disk.written.count += static_cast<double>(kDiskFiles * disk.burstMebibytes * kMiB);
      });
      const double fitting = -secondsSince(end) / secondsSince(start) * mebibytes;
      const bool goesOn = hasRoom && fitting >= static_cast<double>(mebibytes);
      mebibytes = goesOn ? static_cast<uint64_t>(std::min<double>(fitting, kBurstMebibytesMax)) : 0;
    }
  }

  void readCold(Disk& disk) {
    if (!disk.coldness.whyWarm.empty()) return;
    const auto all = descriptorsOf(disk.files);
    const double seconds = group_.seconds * (1 - kWriteShare);
    for (size_t i = 0; i < kDiskFiles && disk.read.seconds < seconds; i += kDiskReaders) {
      const auto result =
          requireProbe(runProbes({all.begin() + i, all.begin() + i + kDiskReaders},
                                 MoveJobKind::kProbeDisk, seconds - disk.read.seconds, cancelled_));
      disk.read.count += result.bytes;
      disk.read.seconds += result.seconds;
    }
  }

  DiskGroup& group_;
  const Cancellation& cancelled_;
  std::vector<Disk> disks_;
};

}  // namespace

std::vector<DiskOutcome> measureDisks(const Descriptor& directory, DiskGroup& group,
                                      const Cancellation& cancelled) {
  return DiskRun(group, cancelled).run(directory);
}

// Connecting a datagram socket sends nothing. Its source is its destination only on the same node.
bool isOwnAddress(const std::string& host) {
  return isLoopbackHost(host) || std::ranges::any_of(lookUpHost(host).addresses, [](auto address) {
           address.setPort(kDefaultMdsPort);
           const Descriptor probe(socket(address.storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
           SocketAddress source{.bytes = sizeof(sockaddr_storage)};
           return probe && connect(*probe, address.get(), address.bytes) == 0 &&
                  getsockname(*probe, reinterpret_cast<sockaddr*>(&source.storage),
                              &source.bytes) == 0 &&
                  source.host() == address.host();
         });
}

// The OSS sends only synced data without copying it. The first read also opens the connections.
std::vector<ScratchFile> makeLinkFiles(const Descriptor& directory,
                                       const std::vector<uint32_t>& osts, size_t count,
                                       double replySeconds, const Cancellation& cancelled) {
  std::vector<ScratchFile> files;
  for (size_t i = 0; i < count; ++i) files.emplace_back(directory, osts[i % osts.size()]);
  onThreads(count, [&](size_t i) {
    requireReply(files[i], replySeconds, cancelled);
    files[i].appendMebibyte();
    files[i].sync();
  });
  measureLinks(files, 0, cancelled);
  return files;
}

double measureRoundTripUs(const ScratchFile& file, double seconds, const Cancellation& cancelled) {
  const auto result =
      runProbes({&file.descriptor()}, MoveJobKind::kProbeRoundTrip, seconds, cancelled);
  return static_cast<double>(requireProbe(result).value) / 1000;
}

Amount measureLinks(const std::vector<ScratchFile>& files, double seconds,
                    const Cancellation& cancelled) {
  const auto result =
      requireProbe(runProbes(descriptorsOf(files), MoveJobKind::kProbeLink, seconds, cancelled));
  return {result.bytes, result.seconds};
}

}  // namespace trainfs::tfs::bench
