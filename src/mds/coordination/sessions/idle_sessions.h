// Sessions that have given up their lease: see Session.renew in mds.capnp. An idle session has no
// lock, hold or write mark, and the store lists its open files. So neither this leader nor the next
// waits for it. Part of SessionService, on the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <memory>
#include <vector>

#include "mds/cluster/map/map_publisher.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/locks/lock_service.h"
#include "mds/coordination/sessions/session_table.h"

namespace trainfs::mds {

class IdleSessions {
 public:
  struct Parts {
    Store& store;
    OwnCommands& commands;
    SessionTable& sessions;
    LockService& locks;
    LeaseService& leases;
    MapPublisher& maps;
    kj::Timer& timer;
    const ServerOptions& options;
    kj::TaskSet& tasks;
  };
  explicit IdleSessions(const Parts& parts) : parts_(parts) {}

  // Whether the feature level allows it.
  bool isAllowed();
  // For a session that an earlier leader has stored as idle.
  void inherit(const std::shared_ptr<Session>& session, const std::vector<InodeId>& opens);
  // Resolves when the store has the state. False: the session must keep its lease.
  kj::Promise<bool> begin(std::shared_ptr<Session> session, std::vector<OpenedFile> opens);
  // Does nothing to a session that is awake. Its lease counts once it is no longer `lapsed`.
  void wake(Session& session);
  // The session has lost its connection.
  void detached(Session& session);
  // It is idle, and has been without a connection for too long.
  bool isOverdue(const Session& session) const;

 private:
  bool holdsNothing(const Session& session) const;
  kj::Promise<void> store(std::shared_ptr<Session> session);
  kj::Promise<void> storeWakeUp(std::shared_ptr<Session> session);

  Parts parts_;
  bool isAllowed_ = false;  // levels only rise
};

}  // namespace trainfs::mds
