// Tells each MDT where this client has lost changes, so that other clients' renames fail too.
// Thread-safe. docs/design/lost-changes.md, "Other nodes".
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <vector>

#include "client/loss/inode_locator.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class LossAnnouncer {
 public:
  static constexpr std::chrono::seconds kTimeout{1};

  LossAnnouncer(MdsClient& mds, const LossLedger& ledger, Alarms& alarms)
      : mds_(mds), ledger_(ledger), alarms_(alarms) {}

  // Sends what the ledger has now. It keeps `waiter` until each MDT has replied or is overdue.
  void announce(const Waiter& waiter = {});

 private:
  // A request replaces all earlier notices, so each MDT has one in flight at most.
  struct Channel {
    uint64_t request = 0;  // the number of that one, or 0
    bool isOverdue = false, isOutdated = false;
    std::vector<Waiter> waiting, waitingForNext;
  };

  void send(uint16_t mdt, uint64_t request);
  void noteOverdue(uint16_t mdt, uint64_t request);
  void noteEnd(uint16_t mdt, bool isCleared);

  MdsClient& mds_;
  const LossLedger& ledger_;
  Alarms& alarms_;
  Mutex mutex_;
  uint64_t requests_ GUARDED_BY(mutex_) = 0;
  std::map<uint16_t, Channel> channels_ GUARDED_BY(mutex_);  // of the MDTs that may have notices
};

}  // namespace trainfs::client
