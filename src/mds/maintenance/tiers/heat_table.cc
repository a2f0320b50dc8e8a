#include "mds/maintenance/tiers/heat_table.h"

#include <algorithm>
#include <cerrno>

#include "mds/cluster/placement/choices.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/own_commands.h"

namespace trainfs::mds {
namespace {

// With full batches, the log gets at most 16,384 records and 600 KiB per second.
constexpr kj::Duration kPausePerHeatRecord = 1 * kj::SECONDS / (4 * tiering::kFilesPerReportMax);

}  // namespace

tiering::HeatClock HeatTable::clock() const {
  const Time now = parts_.choices.clock().now();
  return {(now.seconds * 1000) + (now.nanoseconds / 1'000'000), tiers_.hourMs()};
}

tiering::Heat HeatTable::heatOf(HeatReader& stored, InodeId inode) const {
  return heatOf(files_.contains(inode) ? std::nullopt : stored.find(inode), inode);
}

tiering::Heat HeatTable::heatOf(const std::optional<tiering::Heat>& stored, InodeId inode) const {
  if (const auto found = files_.find(inode); found != files_.end()) return found->second;
  // A corrupt record is replaced at the next read.
  return stored && !clock().isFromWrongClock(stored->readAtMs) ? *stored : tiering::Heat{};
}

// Sampling keeps the averages right under load. The weight stays so low that one read cannot make
// a file hot.
unsigned HeatTable::sampleWeight() {
  if (files_.size() < kFilesMax / 2) return 1;
  const unsigned weight = files_.size() < kFilesMax / 4 * 3 ? 2 : 4;
  if (files_.size() < kFilesMax) return random_() % weight == 0 ? weight : 0;
  ++dropped_;
  return 0;
}

int HeatTable::report(capnp::List<rpc::FileReads>::Reader reads) {
  if (reads.size() > tiering::kFilesPerReportMax) return E2BIG;
  if (!tiers_.tracksHeat()) return 0;
  const auto view = parts_.store.snapshot();
  HeatReader stored(*view);
  const auto now = clock();
  for (const auto file : reads) {
    const InodeId inode{file.getInode()};
    if (!parts_.mdts.isHere(inode)) continue;
    const bool isNew = !files_.contains(inode);
    const double weight = isNew ? sampleWeight() : 1;
    if (weight == 0) continue;
    const tiering::Reads counts{weight * file.getSequential(), weight * file.getRandom(),
                                weight * static_cast<double>(file.getBytes())};
    const auto heat = tiering::withReads(heatOf(stored, inode), counts, now);
    files_[inode] = heat;
    if (isNew) queue_.push_back({inode, parts_.timer.now()});
  }
  queued_.notify();
  return files_.size() >= kFilesMax ? EBUSY : 0;
}

kj::Promise<void> HeatTable::run() {
  for (;;) {
    co_await queued_.wait();
    while (!queue_.empty()) {
      // The delay merges the reports of many clients about one file.
      const auto delay = tiering::reportDelayMs(tiers_.hourMs()) * kj::MILLISECONDS;
      const auto due = queue_.front().since + delay;
      if (files_.size() < kFilesMax / 4 && parts_.timer.now() < due)
        co_await parts_.timer.atTime(std::min(due, parts_.timer.now() + (1 * kj::SECONDS)));
      else
        co_await storeBatch();
    }
  }
}

kj::Promise<void> HeatTable::storeBatch() {
  tiering::HeatUpdates updates;
  for (; !queue_.empty() && updates.size() < tiering::kFilesPerReportMax; queue_.pop_front())
    updates.emplace_back(queue_.front().inode, files_.at(queue_.front().inode));
  const auto earliestNext = parts_.timer.now() + (updates.size() * kPausePerHeatRecord);
  const auto outcome = co_await parts_.commands.run(HeatOp{tiering::encodeHeatUpdates(updates)});
  // While the MDT is full the heat stays here, or files in use would look cold.
  const bool isRefused = outcome.error == ENOSPC;
  for (const auto& [inode, heat] : updates) {
    if (!isRefused && files_.at(inode) == heat)
      files_.erase(inode);
    else
      queue_.push_back({inode, parts_.timer.now()});
  }
  co_await parts_.timer.atTime(earliestNext);
}

}  // namespace trainfs::mds
