// Counts the reads of files, and reports them to their MDTs in batches (docs/operators/tiers.md). A
// report can be lost, and counts are dropped when the table is full. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <unordered_map>
#include <vector>

#include "client/base/alarms.h"
#include "client/cache/inode.h"
#include "client/heat/read_counter.h"
#include "client/mds/mds_client.h"

namespace trainfs::client {

class ReadHeat {
 public:
  ReadHeat(MdsClient& mds, Alarms& alarms) : mds_(mds), alarms_(alarms) {}

  void mapChanged(const ClusterMap& map, bool hasReadOnlyKey);
  // True if a rule places files by their size.
  bool sizesMatter() const { return sizesMatter_.load(std::memory_order_relaxed); }

  // `flags` are those of open(2). Nothing counts with O_NOATIME, which backups and scanners use.
  void opened(InodeId inode, int flags);
  void read(Inode& inode, FileRange range, int flags);
  void closed(InodeId inode);  // the last handle

  // Begins a report now, unless one is in flight.
  void flush();

 private:
  static constexpr size_t kShards = 16, kFilesPerShardMax = 4096;

  struct File {
    ReadCounter counter;
    bool isOpen = true;
    uint16_t idleReports = 0;
  };
  struct Shard {
    std::mutex mutex;
    std::unordered_map<InodeId, File> files;
  };
  using Report = std::vector<std::pair<InodeId, tiering::Reads>>;  // by inode

  bool counts(int flags) const;
  Shard& shardOf(InodeId inode);
  template <typename Change>
  void update(InodeId inode, const Change& change);
  void schedule();
  Report collect();
  void send(std::shared_ptr<const Report> report, size_t begin);

  MdsClient& mds_;
  Alarms& alarms_;
  std::atomic<bool> enabled_ = false, sizesMatter_ = false;
  std::atomic<bool> scheduled_ = false, reporting_ = false;
  std::atomic<uint64_t> delayMs_ = 0;
  std::array<Shard, kShards> shards_;
};

}  // namespace trainfs::client
