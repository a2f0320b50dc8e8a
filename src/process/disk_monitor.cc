#include "process/disk_monitor.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <condition_variable>
#include <mutex>
#include <sstream>
#include <thread>
#include <utility>

#include "base/small_file.h"
#include "trainfs/base/descriptor.h"

namespace trainfs {

namespace {

constexpr size_t kProbeBytes = 4096;
constexpr std::chrono::milliseconds kProbeInterval{2000}, kProbeRetryInterval{200};
constexpr int kProbeAttempts = 3;

// A full disk, or a process that has run out of something, is not a failed disk.
int blameOnDisk(int error) {
  for (const int other : {ENOSPC, EDQUOT, EFBIG, EMFILE, ENFILE, ENOMEM, EINTR, EAGAIN})
    if (error == other) return 0;
  return error;
}

// Opens the file each time, as the servers do with theirs, so it also notices an unmount.
int transferProbeBlock(const std::string& path, int flags) {
  alignas(kProbeBytes) std::array<char, kProbeBytes> block{};
  block.fill('p');  // some file systems do not store zeros
  const Descriptor file(open(path.c_str(), flags | O_CLOEXEC, 0600));
  if (!file) return errno;
  if ((flags & O_ACCMODE) == O_RDONLY)
    return pread(*file, block.data(), block.size(), 0) < 0 ? errno : 0;
  return pwrite(*file, block.data(), block.size(), 0) < 0 || fdatasync(*file) != 0 ? errno : 0;
}

int testProbeFile(const std::string& path, int flags) {
  const int error = transferProbeBlock(path, flags | O_DIRECT);
  return blameOnDisk(error == EINVAL ? transferProbeBlock(path, flags) : error);
}

int testDiskWrite(const std::string& directory) {
  return testProbeFile(directory + "/probe", O_WRONLY | O_CREAT);
}

}  // namespace

std::string deviceStatisticsPath(const std::string& directory) {
  struct stat status = {};
  if (stat(directory.c_str(), &status) != 0) return {};
  return "/sys/dev/block/" + std::to_string(major(status.st_dev)) + ":" +
         std::to_string(minor(status.st_dev)) + "/stat";
}

int testDiskRead(const std::string& directory) {
  return testProbeFile(directory + "/data.mdb", O_RDONLY);
}

class DiskMonitor::Probe {
 public:
  using Test = int (*)(const std::string& directory);

  Probe(Test test, std::string directory)
      : test_(test),
        directory_(std::move(directory)),
        thread_([this](const std::stop_token& stop) { run(stop); }) {}

  ProbeSample sample() {
    const std::scoped_lock lock(mutex_);
    return sample_;
  }

 private:
  void run(const std::stop_token& stop) {
    pthread_setname_np(pthread_self(), "trainfs-probe");
    std::unique_lock lock(mutex_);
    for (int failures = 0; !stop.stop_requested();) {
      sample_.running = true;
      lock.unlock();
      const int error = test_(directory_);
      lock.lock();
      failures = error == 0 ? 0 : failures + 1;
      const bool retries = error != 0 && failures < kProbeAttempts;
      sample_ = {.finished = sample_.finished + 1, .error = retries ? 0 : error};
      pause_.wait_for(lock, stop, retries ? kProbeRetryInterval : kProbeInterval,
                      [] { return false; });
    }
  }

  const Test test_;
  const std::string directory_;
  std::mutex mutex_;  // guards sample_
  ProbeSample sample_;
  std::condition_variable_any pause_;
  std::jthread thread_;
};

DiskMonitor::DiskMonitor(const std::string& directory, std::chrono::seconds timeout)
    : statisticsPath_(deviceStatisticsPath(directory)),
      judge_(timeout),
      read_(std::make_unique<Probe>(testDiskRead, directory)),
      write_(std::make_unique<Probe>(testDiskWrite, directory)) {}

DiskMonitor::~DiskMonitor() = default;

DiskVerdict DiskMonitor::poll(uint64_t flushes) {
  ProbeSample read = read_->sample(), write = write_->sample();
  if (read.running || write.running) {
    // The first and the fifth field count completed reads and writes.
    std::istringstream fields(firstLineOf(statisticsPath_));
    uint64_t skipped = 0;
    fields >> read.progress >> skipped >> skipped >> skipped >> write.progress;
    if (write.progress == 0) read.progress = write.progress = flushes;
  }
  const auto now = std::chrono::steady_clock::now();
  const auto elapsed = now - std::exchange(polledAt_, now);
  return judge_.step(std::chrono::ceil<DiskJudge::Duration>(elapsed), read, write);
}

}  // namespace trainfs
