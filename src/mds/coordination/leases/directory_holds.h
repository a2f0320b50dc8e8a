// The directories that clients hold for asynchronous creates and unlinks. The store may lag behind
// such a directory, so whatever else concerns it recalls the hold and waits. A client returns a
// hold with a batch, and that waits for no other client. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <unordered_map>

#include "mds/base/condition.h"
#include "mds/base/options.h"
#include "mds/coordination/leases/abandoned_holds.h"
#include "mds/coordination/leases/announced_losses.h"
#include "mds/coordination/leases/directory_tree.h"
#include "mds/coordination/leases/lease_clock.h"
#include "mds/coordination/leases/lease_table.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/state/model/quota_record.h"

namespace trainfs::mds {

class DirectoryHolds {
 public:
  // A directory is not held again for this long after a recall.
  static constexpr kj::Duration kPause = 2 * kj::SECONDS;

  using Evict = std::function<void(std::shared_ptr<Session>, const char* why)>;
  struct Parts {
    Store& store;
    LeaseTable& table;
    SessionTable& sessions;
    LeaseClock& clock;
    const ServerOptions& options;
    kj::TaskSet& tasks;  // outlived by all parts
  };
  DirectoryHolds(const Parts& parts, Evict evict) : parts_(parts), evict_(std::move(evict)) {}

  bool empty() const { return holds_.empty(); }
  bool isHeld(InodeId directory) const { return holds_.contains(directory); }
  bool isHeldBy(SessionId session, InodeId directory) const;
  bool isHeldByOther(SessionId session, InodeId directory) const;

  // Whether the session may take or extend the hold now.
  bool admits(SessionId session, InodeId directory) const;
  // No other session is granted anything of the directory until the hold ends. `madeIn`: the
  // held directory in which a batch makes this one.
  void add(SessionId session, InodeId directory, InodeId madeIn = kNoInode);
  // The end of the hold is on its way into the log, and then in the store.
  void beginEnd(SessionId session, InodeId directory);
  void end(SessionId session, InodeId directory);
  void drop(SessionId session);  // it has ended

  size_t countOf(SessionId session) const;

  // ---- for inode quotas: the holds whose reserved numbers may be charged to an owner ----

  // Stands for every owner. A new leader does not know for whom the numbers were reserved.
  static constexpr QuotaOwner kAnyOwner{QuotaKind::kProject, kNoProject};
  // False: the hold has numbers for other owners, and nothing was changed.
  bool noteReserved(InodeId directory, std::span<const QuotaOwner> owners);
  bool anyReserved() const { return !reserving_.empty(); }
  // Without the hold of `except`.
  size_t countReserving(QuotaOwner owner, InodeId except = kNoInode) const;
  InodeId findReserving(QuotaOwner owner) const;  // one of them, or none

  // Asks for the hold, and evicts a client that does not return it. False: there is none.
  bool recall(InodeId directory);
  // Recalls the holds that a mutation has to wait for, and returns one of them, or none.
  InodeId recallConflicts(SessionId by, const Outdated& outdated);
  // Recalls the hold, and resolves when it has ended.
  kj::Promise<void> returned(InodeId directory);

  // ---- for renames of directories ----

  // Recalls the holds of other sessions at or below `top`. Resolves when the changes that were
  // queued there when newestHold() returned `newest` are in the store or lost.
  kj::Promise<void> returnedWithin(InodeId top, SessionId by, uint64_t newest);
  uint64_t newestHold() const { return added_; }
  // The store may have another parent for the inode now.
  void noteMoved(InodeId inode);
  RenameGuards& guards() { return guards_; }
  AbandonedHolds& abandoned() { return abandoned_; }
  void takeLossNotices(const Session& session, activity::LossNotices notices);

  // Frees the memory of pauses and guards that are over.
  void tick();

 private:
  struct Hold {
    LeaseTable::Mutation claim;
    uint64_t number = 0;
    uint64_t origin = 0;  // the number of the requested hold from which it descends by mkdirs
    bool recalled = false;
    bool ending = false;
    Condition ended;
    std::set<QuotaOwner> owners;
  };

  kj::Promise<void> insist(InodeId directory, uint64_t number);
  void ask(Session& session, InodeId directory);

  Parts parts_;
  Evict evict_;
  std::unordered_map<InodeId, Hold> holds_;
  DirectoryTree tree_{parts_.store};  // of holds_
  RenameGuards guards_{parts_.store};
  AbandonedHolds abandoned_{guards_};
  AnnouncedLosses announced_{guards_};
  std::map<SessionId, std::set<InodeId>> bySession_;
  std::map<QuotaOwner, std::set<InodeId>> reserving_;
  std::unordered_map<InodeId, kj::TimePoint> pausedUntil_;
  kj::TimePoint allPausedUntil_ = kj::origin<kj::TimePoint>();
  uint64_t added_ = 0;
};

}  // namespace trainfs::mds
