#include "oss/control/disk_watch.h"

#include <algorithm>
#include <utility>

#include "trainfs/base/disk_fault.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {

namespace {

constexpr uint32_t kWorkerBlockedPolls = std::chrono::seconds(3) / DiskMonitor::kPollInterval;
// Long enough for the monitor to notice an error that a request has met first.
constexpr uint32_t kPollsBeforeReopening = std::chrono::seconds(4) / DiskMonitor::kPollInterval;

}  // namespace

DiskWatch::DiskWatch(std::span<const std::unique_ptr<Ost>> osts, Workers workers,
                     Monitors& monitors, std::chrono::seconds timeout)
    : osts_(osts), workers_(workers) {
  if (timeout.count() == 0) return;
  std::erase_if(monitors, [&](const auto& monitor) {
    return std::ranges::none_of(osts,
                                [&](const auto& ost) { return ost->directory == monitor.first; });
  });
  for (const auto& ost : osts) {
    const auto monitor = monitors.try_emplace(ost->directory, ost->directory + "/index", timeout);
    disks_.push_back({*ost, monitor.first->second});
  }
}

kj::Promise<void> DiskWatch::run(kj::Timer& timer, kj::Duration reopenAfter) {
  const auto earliest = timer.now() + reopenAfter;
  while (timer.now() < earliest || !shouldReopen()) {
    co_await timer.afterDelay(DiskMonitor::kPollInterval.count() * kj::MILLISECONDS);
    poll();
  }
}

kj::Promise<void> DiskWatch::untilNoneHangs(kj::Timer& timer) const {
  while (std::ranges::any_of(disks_, [](const Disk& disk) { return disk.verdict.hangs; }))
    co_await timer.afterDelay(1 * kj::SECONDS);
}

void DiskWatch::examine(Disk& disk) {
  disk.verdict = disk.monitor.poll(disk.ost.disk.flushes);
  const bool hadErrors = disk.verdict.returnsErrors || disk.ost.index->givenUp();
  if (hadErrors && !std::exchange(disk.needsReopening, true)) disk.ost.index->distrustPageCache();
  const bool mustReopen = disk.needsReopening || disk.ost.awaitsIndexRebuild();
  disk.passedPolls = mustReopen && disk.verdict.fault.empty() ? disk.passedPolls + 1 : 0;
  // An older MDT0 never asks for this, and admits the OST again. A chain's only server stays.
  if (disk.needsReopening || disk.ost.index->isDamaged())
    for (const auto& epoch : disk.ost.chains.epochs()) disk.ost.chains.resign(*epoch);
}

void DiskWatch::poll() {
  for (Disk& disk : disks_) examine(disk);
  const auto hung =
      std::ranges::find_if(disks_, [](const Disk& disk) { return disk.verdict.hangs; });
  const bool blocked = hung != disks_.end() && areWorkersBlocked();
  for (const Disk& disk : disks_) {
    Ost& ost = disk.ost;
    if (!disk.verdict.fault.empty())
      publish(ost, ost.directory + ": " + disk.verdict.fault, blocked || !disk.verdict.readable);
    else if (blocked)
      publish(ost, std::string(kBlockedByOtherDisk) + hung->ost.name, true);
    else if (ost.index->isDamaged())
      publish(ost,
              ost.directory +
                  ": its index is damaged, and its server will rebuild it if the disk has space "
                  "for a copy",
              ost.disk.withdrawn);
    else if (disk.needsReopening)
      publish(ost, ost.directory + ": it has returned errors, and its server must reopen it",
              ost.disk.withdrawn);
    else if (ost.disk.changes == 0)
      publish(ost, "", false);
  }
}

// A worker reads the object index through a mapping, so a page fault can stop it, and with it all
// OSTs of the process.
bool DiskWatch::areWorkersBlocked() {
  if (!ping_.expired()) return ++unansweredPolls_ >= kWorkerBlockedPolls;
  const auto ping = std::make_shared<bool>();
  for (const auto& worker : workers_) worker->post([ping](DataWorker&) {});
  ping_ = ping;
  unansweredPolls_ = 0;
  return false;
}

// A hung disk could not be closed, and a read-only one could not be opened again.
bool DiskWatch::shouldReopen() const {
  if (disks_.empty())  // they are not tested
    return std::ranges::any_of(osts_, [](const auto& ost) { return ost->awaitsIndexRebuild(); });
  const auto hasRecovered = [](const Disk& disk) {
    return disk.passedPolls >= kPollsBeforeReopening;
  };
  const auto prevents = [](const Disk& disk) {
    return disk.verdict.hangs || (disk.verdict.returnsErrors && disk.verdict.readable);
  };
  return std::ranges::any_of(disks_, hasRecovered) && std::ranges::none_of(disks_, prevents);
}

void DiskWatch::publish(Ost& ost, std::string fault, bool withdrawn) {
  DiskState& state = ost.disk;
  if (fault == state.fault && withdrawn == state.withdrawn) return;
  const bool failed = !fault.empty();
  if (failed)
    spdlog::error("{}: disk failure: {}; {}", ost.name, fault,
                  withdrawn ? "the OST is out of service" : "the OST accepts no writes");
  else
    spdlog::warn("{}: the disk works again; the OST returns to service", ost.name);
  state.fault = std::move(fault);
  if (!state.failed.exchange(failed)) ++state.failures;
  state.withdrawn = withdrawn;
  if (withdrawn)
    for (Lease& lease : ost.leases) lease.extendTo({});
  ost.chains.setDiskFailed(failed);
  // Changes that are waiting must neither start later nor go on waiting for other members.
  for (const auto& epoch : ost.chains.epochs())
    if (failed && epoch->getsChanges() && epoch->path.size() > 1)
      ost.chains.report(*epoch, ChainReport::Kind::kInterrupted);
  state.changed.notify();
}

}  // namespace trainfs::oss
