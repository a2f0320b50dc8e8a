// Names the remaining small files of an epoch that EpochTracker has recognised to SmallFiles,
// in batches. The entry table supplies the files, so this sends no MDS request. All calls come
// from OpenAhead's strand, and none waits for a batch.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "client/base/strand.h"
#include "client/prefetch/epoch_tracker.h"
#include "trainfs/types.h"

namespace trainfs::client {

class Inodes;
class SmallFiles;

class EpochAhead {
 public:
  EpochAhead(Inodes& inodes, SmallFiles& files) : inodes_(inodes), files_(files) {}

  // A process has read the whole file.
  void read(InodeId directory, size_t unknownEntries, InodeId file, uint64_t bytes,
            Strand::FollowUps& followUps);
  void tick() { tracker_.tick(); }  // every few seconds

 private:
  // Reads that a process waits for queue behind these.
  static constexpr uint32_t kBatchesInFlightMax = 2;

  Inodes& inodes_;
  SmallFiles& files_;
  const std::shared_ptr<std::atomic<uint32_t>> batches_ =
      std::make_shared<std::atomic<uint32_t>>(0);
  EpochTracker tracker_;
};

}  // namespace trainfs::client
