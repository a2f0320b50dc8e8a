// The chains of one OST, shared between its control thread and the data workers: the rows from
// MDT0, the addresses of the other members, and what the OST has to report back. Thread-safe.
// docs/design/replication.md.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/cluster_config.h"

namespace trainfs::oss {

struct PeerAddress {
  std::string host;
  std::vector<uint16_t> ports;  // one per data worker
  friend bool operator==(const PeerAddress&, const PeerAddress&) = default;
};

// One epoch of one chain, as this OST takes part in it.
struct ChainEpoch {
  using Instant = std::chrono::steady_clock::time_point;
  using Count = std::shared_ptr<std::atomic<uint32_t>>;

  ChainEpoch(ChainRow chain, uint32_t ost, std::vector<Count> earlier);

  const ChainRow row;
  const std::vector<uint32_t> path;
  const uint32_t serving;   // the first so many of `path`
  const size_t position;    // of this OST in `path`; path.size() if it gets no changes
  const bool isFormer;      // MDT0 has removed this OST from the chain
  const uint32_t fragment;  // that this OST holds, if it is a member of a parity group
  const int margin;         // of the row

  bool isHead() const { return position == 0 && serving > 0 && !row.isGroup(); }
  bool serves() const { return position < serving; }
  bool getsChanges() const { return position < path.size(); }
  bool hasSyncing() const { return serving < path.size(); }
  // This OST runs a resync: as the head of a chain, or as a syncing member of a parity group.
  bool resyncs() const {
    return row.isGroup() ? getsChanges() && !serves() : isHead() && hasSyncing();
  }
  // No local change of an earlier epoch is still running.
  bool isQuiet() const;

  std::atomic<bool> activated;
  std::atomic<bool> ended{false};    // no further change starts, and calls to peers are cancelled
  std::atomic<bool> retired{false};  // ended, and no reads either: superseded or resigned
  const Count running = std::make_shared<std::atomic<uint32_t>>(0);  // local changes
  const std::vector<Count> earlier;  // of the earlier epochs that had some running

  std::atomic<bool> isServingNoted{false};  // ChainMarks::noteServed() has succeeded
  // Grows whenever each worker should check its damaged replicas. A member may have returned.
  std::atomic<uint32_t> checksWanted{row.allServe() ? 1U : 0U};

  // Of a former member whose index has lost records: the workers that have their marks back.
  std::atomic<uint32_t> workersMarked{0};

  // This OST's resync, summed over the workers.
  const Instant begun = std::chrono::steady_clock::now();
  std::atomic<Instant> lastProgress{begun};
  std::atomic<uint32_t> workersVoted{0}, workersResynced{0};
  std::atomic<uint64_t> objectsDone{0}, objectsTotal{0}, objectsStuck{0}, bytesSent{0};
};
using ChainEpochPtr = std::shared_ptr<ChainEpoch>;

// Since the server started.
struct ChainStatistics {
  std::atomic<uint64_t> resyncSentBytes{0}, resyncReceivedBytes{0}, resyncObjects{0};
  std::atomic<uint64_t> resyncsContinued{0};  // passes of a worker that began at a stored cursor
  std::atomic<uint64_t> resyncRevisits{0};    // objects that had changed behind such a cursor
  std::atomic<uint64_t> repairedBlocks{0}, unrepairedBlocks{0}, mismatches{0}, resignations{0};
  std::atomic<uint64_t> parityRebuildReadBytes{0}, parityRebuildWrittenBytes{0};
  std::atomic<int64_t> openObjects{0};  // now, in the chains that this OST heads
};

class ChainBoard {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  // Set both before other threads use the board. They run on any thread and must not block.
  std::function<void()> onChange = [] {};  // an epoch has ended or begun
  std::function<void()> onReport = [] {};  // reports() has something new

  // Takes MDT0's rows in place of the present ones. Epochs that they supersede have ended when
  // this returns. `ost`: the index of this OST.
  void apply(uint32_t ost, const std::vector<ChainRow>& rows,
             std::map<uint32_t, PeerAddress> peers);
  // Grows with each epoch.
  uint64_t version() const { return version_; }
  std::vector<ChainEpochPtr> epochs() const;
  std::shared_ptr<const PeerAddress> addressOf(uint32_t ost) const;  // null: unknown

  // kUnreachable and kInterrupted also end the epoch here. A parity group has neither.
  void report(ChainEpoch& epoch, ChainReport::Kind kind, uint32_t suspect = 0);
  // Stops serving the chain. False: reads would stop without this OST, so it goes on.
  bool resign(ChainEpoch& epoch);
  // Stops serving all chains for good. MDT0 may learn of it from loansUntil() on.
  void resignAll();
  // While the disk has failed, even the only serving member resigns if MDT0 asks it to.
  void setDiskFailed(bool failed) { diskFailed_ = failed; }
  // What MDT0 has not acted on yet. A resignation waits until the loans have expired.
  std::vector<ChainReport> reports() const;

  // A rebuild could not recover all of this replica or fragment. Beyond 1,024 that have not been
  // taken, only a scrub finds them.
  void noteCorrupt(const ObjectId& object);
  std::vector<ObjectId> takeCorrupt();

  // Before a replica is lent: the caller then checks that the epoch is not retired.
  void lendUntil(Instant end);
  Instant loansUntil() const;

  // From kLevelScale on, a resync stores how far it has come.
  void allowCursors(bool allowed) { allowsCursors_ = allowed; }
  bool allowsCursors() const { return allowsCursors_; }
  void setRebuildRate(uint64_t bytesPerSecond) { rebuildBytesPerSecond_ = bytesPerSecond; }
  // Accounts for resync traffic, and returns how long its sender must pause.
  std::chrono::microseconds pace(uint64_t bytes);
  // A chain with a smaller margin is being resynced by this OST, and makes progress.
  bool hasMoreUrgentResync(const ChainEpoch& epoch, uint32_t workers) const;

  ChainStatistics statistics;
  std::atomic<uint64_t> rebuildingBytes{0};  // that all workers are writing for rebuilds now

 private:
  struct Entry {
    ChainEpochPtr epoch;
    std::set<ChainReport> reports;
    std::optional<Instant> resignedFrom;  // when the resignation may be reported
  };

  void applyRow(uint32_t ost, const ChainRow& row);
  void resignLocked(Entry& entry);
  Entry* entryOf(const ChainEpoch& epoch);

  std::atomic<uint64_t> version_{0};
  std::atomic<bool> diskFailed_{false}, allowsCursors_{false};
  std::atomic<uint64_t> rebuildBytesPerSecond_{kRebuildRateDefault * kMiB};
  mutable std::mutex mutex_;  // guards what follows
  std::map<ChainId, Entry> chains_;
  std::map<uint32_t, std::shared_ptr<const PeerAddress>> peers_;
  std::vector<ObjectId> corrupt_;
  Instant loansUntil_, paidUntil_;
  bool stopping_ = false;
};

}  // namespace trainfs::oss
