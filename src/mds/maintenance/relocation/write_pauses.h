// Pauses the writers of a file while its layout changes. A pause exists only in the leader's
// memory: after a failover it is over, and the layout change that needed it is refused. Owned by
// the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <memory>
#include <set>
#include <unordered_map>

#include "mds/base/condition.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/state/model/command.h"

namespace trainfs::mds {

inline constexpr kj::Duration kPauseMax = 2 * kj::SECONDS;

class WritePauses {
 public:
  WritePauses(const PolicyParts& parts, LeaseService::Evict evict);

  struct Request {
    InodeId inode;
    SessionId by;
    uint64_t token = 0;
    // The objects will be replaced: readers must drop the layout, and writers must sync.
    bool replacesObjects = false;
    bool block = false;  // lasts until end(), or until the lease of `by` expires
    bool syncs = false;  // the writers sync, although the objects stay
  };
  // Resolves to the number of the pause when every writer has reported and stopped. EAGAIN: a
  // writer is unreachable, and none was paused. ETIMEDOUT: one did not stop in time.
  kj::Promise<Result<uint64_t>> begin(Request request);
  // Runs the command if the pause still holds (else EAGAIN). The pause ends once it is applied.
  kj::Promise<int> commit(InodeId inode, uint64_t number, Operation op, SessionId by);
  void end(InodeId inode, uint64_t token);

  bool has(InodeId inode) const { return pauses_.contains(inode); }
  bool isCommitting(InodeId inode) const;
  kj::Promise<void> whenOver(InodeId inode);
  // Whether a session that holds up a move is connected. Evicts it if its lease has expired.
  bool isReachable(SessionId id);

 private:
  struct Pause {
    Request request;
    uint64_t number = 0;
    kj::TimePoint deadline;
    std::unique_ptr<LeaseService::Claim> claim;  // no client may cache the layout meanwhile
    bool committing = false;
    Condition over;
  };

  Pause* find(InodeId inode, uint64_t number);
  void erase(InodeId inode, uint64_t number);
  bool areWritersReachable(InodeId inode);
  kj::Promise<bool> stopWriters(Request request, uint64_t number);
  kj::Promise<void> stopWriter(Request request, SessionId writer, std::set<SessionId>& stopped);
  kj::Promise<void> expire(InodeId inode, uint64_t number);
  bool hasLapsed(const Session& session);

  PolicyParts parts_;
  LeaseService::Evict evict_;
  uint64_t nextNumber_;
  std::unordered_map<InodeId, Pause> pauses_;  // at most one for each move or waiting write
};

}  // namespace trainfs::mds
