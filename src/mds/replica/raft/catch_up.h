// What a replica does for others that are behind: it decides how much log to retain, sends old
// entries without reading the disk on the event loop, and slows writers down so that a copy of the
// store can finish. Owned by a Replica, on its event loop. docs/design/metadata.md, "Catching up".
#pragma once

#include <kj/async.h>

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "mds/replica/log/replica_storage.h"
#include "mds/replica/raft/consensus.h"

namespace trainfs::mds {

class CatchUp {
 public:
  struct Hooks {
    std::function<Consensus::Instant()> now;
    // The storage has the log before this index, and the replica has the rest in memory.
    std::function<uint64_t()> tailFirst;
    std::function<void(const Member& to, std::string head, std::vector<LogEntry> entries)> send;
    std::function<void()> compact;  // gives the consensus the latest checkpoint
  };

  // The references outlive it.
  CatchUp(ReplicaStorage& storage, Consensus& consensus, Hooks hooks)
      : storage_(storage), consensus_(consensus), hooks_(std::move(hooks)) {}

  // The first entry that some replica may need, for the leader's messages. Never 0.
  uint64_t keepFrom() const { return std::max<uint64_t>(keepFrom_, 1); }
  // On a follower: keepFrom() of the leader, or 0 from an older program.
  void follow(uint64_t keepFrom);

  // ---- on the leader ----

  void updateRetention();  // after each step
  // That replica has got `bytes` more of the store as it was after the entry `from`.
  void copying(ReplicaId replica, uint64_t from, uint64_t bytes);
  // Turns a message into a heartbeat if its receiver needs entries that are only on disk.
  void withoutDiskReads(Consensus::Message& message) const;
  // That replica has replied. Sends it the next entries, if they are only on disk.
  kj::Promise<void> feed(ReplicaId replica);

  // How much may be logged now. If it is not 0, one command may be logged whatever its size.
  size_t allowedBytes();
  void logged(size_t bytes);

 private:
  struct Copier {
    uint64_t has = 0;  // up to this entry
    Consensus::Instant progressedAt{}, creditedAt{};
    double creditBytes = 0;  // what the writers may log
  };
  struct Feed {
    uint64_t term = 0, sentTo = 0;
    Consensus::Instant sentAt{};
    bool isReading = false;
  };

  bool isOnDiskOnly(uint64_t index) const;
  bool canContinueFrom(uint64_t index) const;
  bool needsFeed(ReplicaId replica) const;
  void sendRead(const Member& to, uint64_t after, std::vector<LogEntry> entries);
  void credit(ReplicaId replica, double bytes);

  ReplicaStorage& storage_;
  Consensus& consensus_;
  const Hooks hooks_;
  uint64_t keepFrom_ = 0;                // after a start, all of the log may be needed
  std::map<ReplicaId, Copier> copiers_;  // until they have caught up
  std::map<ReplicaId, Feed> feeds_;
};

}  // namespace trainfs::mds
