// Prefetches the remaining small files of an epoch that EpochTracker has recognised, several files
// per request to an OST. The entry table supplies the files, so this sends no MDS request.
// Thread-safe; no caller waits for a batch.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>

#include "client/prefetch/epoch_tracker.h"
#include "trainfs/types.h"

namespace trainfs::client {

class FileReads;
class Inodes;
struct Statistics;

class EpochAhead {
 public:
  static constexpr uint64_t kFileBytesLimit = kMiB;

  EpochAhead(Inodes& inodes, FileReads& reads, Statistics& statistics)
      : inodes_(inodes), reads_(reads), statistics_(statistics) {}

  // A process has read the whole file.
  void read(InodeId directory, InodeId file, uint64_t bytes);
  bool has(InodeId file);  // it is prefetched or in flight
  void tick();             // every few seconds

 private:
  // Reads that a process waits for queue behind these.
  static constexpr uint32_t kBatchesInFlightMax = 2;

  uint64_t bytesToPrefetch(InodeId file);
  void fetch(InodeId file);

  Inodes& inodes_;
  FileReads& reads_;
  Statistics& statistics_;
  const std::shared_ptr<std::atomic<uint32_t>> batches_ =
      std::make_shared<std::atomic<uint32_t>>(0);
  std::mutex mutex_;  // before the locks of Inodes
  EpochTracker tracker_;
};

}  // namespace trainfs::client
