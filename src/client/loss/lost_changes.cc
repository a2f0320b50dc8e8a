#include "client/loss/lost_changes.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <chrono>
#include <memory>

namespace trainfs::client {

LostChanges::LostChanges(MdsClient& mds, Inodes& inodes, Alarms& alarms, Statistics& statistics)
    : inodes_(inodes),
      ledger_(inodes.lossLedger()),
      alarms_(alarms),
      locator_(mds, inodes, alarms),
      announcer_(mds, ledger_, alarms) {
  ledger_.onRepair([this] { announceSoon(); });
  ledger_.onLoss([this, &statistics] {
    ++statistics.lostChanges;
    locateSoon();
  });
}

LossLedger::Witnesses LostChanges::witnesses() const {
  if (!listProcesses_) return nullptr;
  auto processes = listProcesses_();
  std::ranges::sort(processes);
  return std::make_shared<const std::vector<int>>(std::move(processes));
}

void LostChanges::addBatch(const std::vector<BatchedChange>& changes) {
  const auto running = witnesses();
  for (const auto& change : changes) {
    if (change.changesEntry()) {
      InodeId made = change.makesInode() ? change.inode : kNoInode;
      if (change.kind == BatchedChange::Kind::kLink) made = LossLedger::kNewName;
      ledger_.addEntry({change.directory, change.name}, made, running);
      if (change.kind == BatchedChange::Kind::kLink) ledger_.add(change.inode, LossLedger::kLink);
      if (change.kind == BatchedChange::Kind::kRename)
        ledger_.addEntry({change.otherDirectory, change.newName}, LossLedger::kNewName, running);
    } else if (change.isMutation()) {
      ledger_.add(change.inode, LossLedger::kAttributes);
    }
  }
}

void LostChanges::locateAll(std::vector<InodeId> inodes, std::function<void()> next) {
  if (inodes.empty()) return next();
  const size_t left = inodes.size() - std::min(inodes.size(), kLocatedAtOnce);
  const std::vector some(inodes.begin() + static_cast<ptrdiff_t>(left), inodes.end());
  inodes.resize(left);
  const Waiter waiter = makeWaiter([this, rest = std::move(inodes), next = std::move(next)] {
    alarms_.after({}, [this, rest, next] { locateAll(rest, next); });
  });
  for (const InodeId inode : some)
    locator_.locate(inode, [this, inode, waiter](Location location) {
      // A file from O_TMPFILE can still get a name.
      if (location.source == Location::Source::kGone && inodes_.isOpen(inode))
        location.source = Location::Source::kLastSeen;
      ledger_.setLocation(inode, std::move(location));
    });
}

void LostChanges::locate(InodeId directory, std::function<void()> next) {
  auto inodes = ledger_.unlocated(LossLedger::kLossesMax, Location::Source::kUnknown);
  for (const InodeId inode : ledger_.guarding(directory, kLocatedAtOnce))
    if (std::ranges::count(inodes, inode) == 0) inodes.push_back(inode);
  locateAll(std::move(inodes), std::move(next));
}

// An eviction causes many losses within moments.
void LostChanges::locateSoon() {
  constexpr std::chrono::milliseconds kGatherTime{20};
  if (isLocating_.exchange(true)) return;
  alarms_.after(kGatherTime, [this] {
    const uint64_t count = ledger_.count();
    locateAll(ledger_.unlocated(LossLedger::kLossesMax), [this, count] {
      announcer_.announce();
      log();
      isLocating_ = false;
      if (ledger_.count() != count) locateSoon();
    });
  });
}

// The notices depend on the locations. A client that has stopped drops `next`.
void LostChanges::announce(InodeId file, std::function<void()> next) {
  auto inodes = file == kNoInode
                    ? ledger_.unlocated(LossLedger::kLossesMax, Location::Source::kUnknown)
                    : std::vector{file};
  locateAll(std::move(inodes), [this, next = std::move(next)] {
    announcer_.announce(makeWaiter([this, next] { alarms_.after({}, next); }));
  });
}

void LostChanges::announceSoon() {
  if (ledger_.count() == 0 || isAnnouncing_.exchange(true)) return;
  alarms_.after({}, [this] {
    isAnnouncing_ = false;
    announce(kNoInode, [] {});
  });
}

void LostChanges::tick() {
  ledger_.expire();
  if (ledger_.isEmpty()) return announcer_.announce();
  locateSoon();  // It also logs the losses that a call has located.
}

void LostChanges::log() {
  auto lines = ledger_.takeUnlogged();
  for (const auto& line : lines) spdlog::error("lost change: {}", line);
  if (lines.empty()) return;
  lines.resize(std::min(lines.size(), kExamplesMax));
  const MutexLock lock(mutex_);
  summary_ = {ledger_.count(), std::move(lines)};
}

LostChanges::Summary LostChanges::summary() const {
  const MutexLock lock(mutex_);
  return summary_;
}

}  // namespace trainfs::client
