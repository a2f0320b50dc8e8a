// One OST of this process: what its control and the data workers share about it.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "oss/store/affiliation.h"
#include "oss/store/chain_board.h"
#include "oss/store/disk_state.h"
#include "oss/store/lease.h"
#include "oss/store/listeners.h"
#include "oss/store/object_index.h"
#include "oss/store/space_gauge.h"
#include "oss/store/trash_requests.h"
#include "trainfs/process/mgs_nodes.h"
#include "trainfs/process/target.h"

namespace trainfs::oss {

// The grant era of one MDT, as one OST knows it (auth/grants.h). The control thread writes it, and
// any thread reads it.
class KnownGrantEra {
 public:
  uint64_t get() const { return era_; }

  void announce(uint64_t era) {
    announced_ = std::max(announced_, era);
    era_ = std::max(get(), era);
  }
  // A registration can lower the era, because the MDT may have been recovered from an older store.
  // It does not undo an announcement that has overtaken its reply.
  void beginRegistration() { announced_ = 0; }
  void registered(uint64_t era) { era_ = std::max(announced_, era); }

 private:
  std::atomic<uint64_t> era_{0};
  uint64_t announced_ = 0;
};

struct Ost {
  Ost() {
    chains.onChange = [this] { chainChanged.notify(); };
    chains.onReport = [this] { chainReported.notify(); };
  }

  bool awaitsIndexRebuild() const {
    return index->isDamaged() && std::chrono::steady_clock::now() >= nextIndexRebuild;
  }

  Target target;
  std::string name;       // "trainfs-OST0003"
  std::string directory;  // of the target
  std::unique_ptr<ObjectIndex> index;
  std::chrono::steady_clock::time_point nextIndexRebuild;  // at the earliest
  std::unique_ptr<MgsNodes> mgsNodes;  // of the control thread
  Affiliation affiliation;             // likewise

  // Written by the control thread.
  std::atomic<uint32_t> chainVersion{0};
  std::array<Lease, kMdtsMax> leases;  // by the index of the MDT
  std::array<KnownGrantEra, kMdtsMax> grantEras;  // likewise
  ChainBoard chains;
  Listeners chainChanged, chainReported;
  DiskState disk;

  std::function<Result<Space>()> askFileSystem = [this] { return spaceOf(directory); };
  SpaceGauge space{[this] { return askFileSystem(); }};
  TrashRequests trash;

  // Some object may be dirty that no worker's cleaner knows of, or can make clean.
  std::atomic<bool> unclean{false};
  std::atomic<uint64_t> leftovers{0};  // about: see Leftovers
};

}  // namespace trainfs::oss
