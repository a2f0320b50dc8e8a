// Enters lost batches into the LossLedger, finds out where its losses are, and tells the log and
// the MDTs. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "client/base/statistics.h"
#include "client/loss/inode_locator.h"
#include "client/loss/loss_announcer.h"
#include "trainfs/base/mutex.h"
#include "trainfs/protocol/batch.h"

namespace trainfs::client {

class LostChanges {
 public:
  static constexpr size_t kLocatedAtOnce = 64;
  static constexpr size_t kExamplesMax = 3;

  LostChanges(MdsClient& mds, Inodes& inodes, Alarms& alarms, Statistics& statistics);

  // Both come before Client::start(). `list` returns the IDs of the node's processes.
  void setProcessList(std::function<std::vector<int>()> list) { listProcesses_ = std::move(list); }
  void inherit() { ledger_.inherit(witnesses()); }

  InodeLocator& locator() { return locator_; }

  // The MDS may lack any of these changes.
  void addBatch(const std::vector<BatchedChange>& changes);
  // Runs `next` when the ledger has the present locations of its losses, as far as their MDTs
  // reply. Those that it has below `directory` are checked first, because others may have moved
  // them.
  void locate(InodeId directory, std::function<void()> next);
  // Runs `next` when other clients' renames fail for the file's loss, as far as the MDTs reply.
  // kNoInode stands for all losses.
  void announce(InodeId file, std::function<void()> next);
  // For a new leader or session, which has none of the notices.
  void announceSoon();
  // Asks again for the locations that are missing, repeats the notices, and drops old losses.
  void tick();

  // For `tfs health`.
  struct Summary {
    uint64_t count = 0;                 // since this process has started
    std::vector<std::string> examples;  // of the last losses that it has logged; escaped
  };
  Summary summary() const;

 private:
  LossLedger::Witnesses witnesses() const;
  void locateAll(std::vector<InodeId> inodes, std::function<void()> next);
  void locateSoon();
  void log();

  Inodes& inodes_;
  LossLedger& ledger_;
  Alarms& alarms_;
  InodeLocator locator_;
  LossAnnouncer announcer_;
  std::function<std::vector<int>()> listProcesses_;
  std::atomic<bool> isLocating_{false}, isAnnouncing_{false};
  mutable Mutex mutex_;
  Summary summary_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::client
