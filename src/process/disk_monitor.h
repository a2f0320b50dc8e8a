// Tests the disk of one target with real I/O. Reads and writes have a thread each, so the owner
// never waits for the disk. One thread calls poll(). docs/design/disk-health.md.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

#include "process/disk_judge.h"

namespace trainfs {

// Reads one block of the LMDB file in `directory`, bypassing the page cache. Returns 0, or an errno
// that the disk is to blame for. It can block without limit.
int testDiskRead(const std::string& directory);

// The file in /sys with the I/O statistics of the device that holds `directory`. Empty: unknown.
std::string deviceStatisticsPath(const std::string& directory);

class DiskMonitor {
 public:
  static constexpr std::chrono::milliseconds kPollInterval{500};

  // `directory` holds an LMDB environment. The monitor adds the file "probe".
  DiskMonitor(const std::string& directory, std::chrono::seconds timeout);
  // Waits for the tests that are running.
  ~DiskMonitor();

  // `flushes` counts the owner's completed flushes. It shows the progress of a file system whose
  // device has no I/O statistics.
  DiskVerdict poll(uint64_t flushes = 0);

 private:
  class Probe;

  const std::string statisticsPath_;
  DiskJudge judge_;
  std::chrono::steady_clock::time_point polledAt_ = std::chrono::steady_clock::now();
  const std::unique_ptr<Probe> read_, write_;
};

}  // namespace trainfs
