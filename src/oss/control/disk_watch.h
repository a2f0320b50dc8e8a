// Takes the OSTs of this process out of service while their disks fail, and puts them back.
// Control reports that to the MDSs. Belongs to the control thread. docs/design/disk-health.md.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "oss/data/data_worker.h"
#include "process/disk_monitor.h"

namespace trainfs::oss {

class DiskWatch {
 public:
  // By target directory. They outlast a reopening, so that a disk's relapses still count.
  using Monitors = std::map<std::string, DiskMonitor>;

  // Adds and removes monitors to match `osts`. With a timeout of 0 it does nothing.
  DiskWatch(std::span<const std::unique_ptr<Ost>> osts, Workers workers, Monitors& monitors,
            std::chrono::seconds timeout);

  // Resolves when the server must open its targets again, because a disk has recovered from errors.
  // That does not happen before `reopenAfter` has passed.
  kj::Promise<void> run(kj::Timer& timer, kj::Duration reopenAfter);
  // Resolves when no disk hangs. A restart would wait for such a disk, with all OSTs stopped.
  kj::Promise<void> untilNoneHangs(kj::Timer& timer) const;

 private:
  struct Disk {
    Ost& ost;
    DiskMonitor& monitor;
    DiskVerdict verdict = {};
    // What the process knows of the target may differ from what the disk has kept.
    bool needsReopening = false;
    uint32_t passedPolls = 0;  // in a row, since then
  };

  static void examine(Disk& disk);
  static void publish(Ost& ost, std::string fault, bool withdrawn);
  void poll();
  bool areWorkersBlocked();
  bool shouldReopen() const;

  const std::span<const std::unique_ptr<Ost>> osts_;
  const Workers workers_;
  std::vector<Disk> disks_;
  std::weak_ptr<bool> ping_;  // expires when all workers have answered
  uint32_t unansweredPolls_ = 0;
};

}  // namespace trainfs::oss
