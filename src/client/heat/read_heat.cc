#include "client/heat/read_heat.h"

#include <fcntl.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "client/cache/attribute_view.h"
#include "client/mds/mds_question.h"
#include "tiering/rules.h"
#include "trainfs/base/jitter.h"

namespace trainfs::client {

void ReadHeat::mapChanged(const ClusterMap& map, bool hasReadOnlyKey) {
  // An update has no configuration unless that has changed.
  if (map.mdt != 0 || map.config.version == 0) return;
  const uint64_t delayMs = tiering::reportDelayMs(map.config.valueOf(kHeatHour, kHeatHourDefault));
  // Under a shorter hour, the reads up to the pending alarm would look like a burst.
  if (delayMs_.exchange(delayMs) > delayMs && scheduled_.exchange(false)) schedule();
  sizesMatter_ = tiering::hasSizeRules(map.config.tierRules);
  // The MDS takes the reports of a read-only key only while a bucket is linked.
  enabled_ = tiering::tracksHeat(map.config) && (!hasReadOnlyKey || map.config.hasBucketLinks());
}

bool ReadHeat::counts(int flags) const {
  return enabled_.load(std::memory_order_relaxed) && (flags & O_NOATIME) == 0;
}

ReadHeat::Shard& ReadHeat::shardOf(InodeId inode) {
  return shards_[(std::hash<InodeId>{}(inode) >> 32) % kShards];
}

template <typename Change>
void ReadHeat::update(InodeId inode, const Change& change) {
  Shard& shard = shardOf(inode);
  std::unique_lock lock(shard.mutex);
  if (shard.files.size() < kFilesPerShardMax || shard.files.contains(inode))
    change(shard.files[inode]);
  lock.unlock();
  schedule();
}

void ReadHeat::opened(InodeId inode, int flags) {
  if (!counts(flags) || (flags & O_ACCMODE) != O_RDONLY) return;
  // `tfs migrate` opens files like this if it may not use O_NOATIME. Their reads still count.
  if ((flags & O_DIRECT) != 0 && (flags & O_NONBLOCK) != 0) return;
  update(inode, [](File& file) {
    file.isOpen = true;
    file.counter.open();
  });
}

void ReadHeat::read(Inode& inode, FileRange range, int flags) {
  if (!counts(flags)) return;
  const uint64_t sizeBytes = AttributeView(inode).present().sizeBytes;
  update(inode.id, [&](File& file) { file.counter.read(range, sizeBytes); });
}

void ReadHeat::closed(InodeId inode) {
  if (!counts(0)) return;
  Shard& shard = shardOf(inode);
  const std::lock_guard lock(shard.mutex);
  const auto found = shard.files.find(inode);
  if (found == shard.files.end()) return;
  found->second.isOpen = false;
  if (found->second.counter.isEmpty()) shard.files.erase(found);
}

// The delay varies, so that the nodes of a job do not all report together.
void ReadHeat::schedule() {
  if (scheduled_.load(std::memory_order_relaxed) || scheduled_.exchange(true)) return;
  const auto most = delayMs_.load() * kj::MILLISECONDS;
  alarms_.after(std::chrono::microseconds(randomDelay(most / 2, most) / kj::MICROSECONDS), [this] {
    scheduled_ = false;
    flush();
  });
}

void ReadHeat::flush() {
  if (!enabled_) return;
  if (reporting_.exchange(true)) return schedule();
  send(std::make_shared<const Report>(collect()), 0);
}

// An open file stays for a while, so that a slow pass over it is still one read.
ReadHeat::Report ReadHeat::collect() {
  Report report;
  for (Shard& shard : shards_) {
    const std::lock_guard lock(shard.mutex);
    const bool isCrowded = shard.files.size() >= kFilesPerShardMax;
    for (auto entry = shard.files.begin(); entry != shard.files.end();) {
      File& file = entry->second;
      file.idleReports = file.counter.isEmpty() ? file.idleReports + 1 : 0;
      if (file.idleReports == 0) report.emplace_back(entry->first, file.counter.take());
      const bool stays =
          file.isOpen && file.idleReports <= (isCrowded ? 0 : tiering::kReportsPerHour);
      entry = stays ? std::next(entry) : shard.files.erase(entry);
    }
  }
  std::ranges::sort(report, {}, &Report::value_type::first);
  return report;
}

// One request after another, so that they do not add up while an MDT is down.
void ReadHeat::send(std::shared_ptr<const Report> report, size_t begin) {
  if (begin == report->size()) {
    reporting_ = false;
    return;
  }
  const uint16_t mdt = (*report)[begin].first.birthMdt();
  size_t endOfMdt = begin;
  while (endOfMdt < report->size() && (*report)[endOfMdt].first.birthMdt() == mdt) ++endOfMdt;
  const size_t end = std::min(endOfMdt, begin + tiering::kFilesPerReportMax);
  auto ask = [report, begin, end](rpc::Session::Client& session) {
    auto request = session.reportHeatRequest();
    auto list = request.initReads(end - begin);
    for (size_t i = begin; i < end; ++i) {
      const auto& [inode, reads] = (*report)[i];
      auto out = list[i - begin];
      out.setInode(inode.value);
      out.setSequential(static_cast<float>(reads.sequential));
      out.setRandom(static_cast<float>(reads.random));
      out.setBytes(static_cast<uint64_t>(reads.bytes));
    }
    return request.send();
  };
  auto call = makeQuestion<Done>(
      MdsCallKind::kOther, std::move(ask), [](const auto& /*reply*/) { return Done{}; },
      [this, report, end, endOfMdt](Status taken) { send(report, taken ? end : endOfMdt); });
  call->mdt = mdt;
  call->keepsIdle = true;
  mds_.call(std::move(call));
}

}  // namespace trainfs::client
