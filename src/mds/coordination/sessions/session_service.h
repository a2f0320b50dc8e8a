// Sessions come, resume, and end. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "mds/cluster/map/fence.h"
#include "mds/cluster/map/map_publisher.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/locks/lock_service.h"
#include "mds/coordination/sessions/ended_sessions.h"
#include "mds/coordination/sessions/idle_sessions.h"
#include "mds/coordination/sessions/names_in_flight.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/coordination/sizes/size_recovery.h"

namespace trainfs::mds {

struct OpenedSession {
  int error = 0;
  std::string message;
  std::shared_ptr<Session> session;
  uint64_t attachment = 0;
  // Of a new session: what its client has open, and others have removed.
  std::vector<InodeId> removed;
};

// The connection over which a session is opened or resumed.
struct SessionOrigin {
  auth::Actor actor;
  bool hasReservedPort = true;
};

class SessionService {
 public:
  struct Parts {
    Store& store;
    OwnCommands& commands;
    OstTable& osts;
    SessionTable& sessions;
    NamesInFlight& names;
    LockService& locks;
    LeaseService& leases;
    SizeRecovery& recovery;
    Reaper& reaper;
    EndedSessions& ended;
    kj::Timer& timer;
    const ServerOptions& options;
    kj::TaskSet& tasks;  // for what nobody waits for; outlived by all parts
  };
  explicit SessionService(const Parts& parts);

  // The promise may be dropped.
  kj::Promise<OpenedSession> open(OpenSessionOp client, std::vector<OpenedFile> opens,
                                  rpc::ClientCallback::Client callback, SessionOrigin origin = {});
  // Durably gives a key to a session that has none.
  kj::Promise<void> bind(std::shared_ptr<Session> session, uint64_t keyId);
  // Durably notes that the client acknowledges writes before the OSTs have them. Returns an errno.
  kj::Promise<int> bufferWrites(std::shared_ptr<Session> session);
  // See pinSnapshot in mds.capnp. Returns `sealedAt`.
  kj::Promise<Result<Time>> pinSnapshot(SessionId session, InodeId directory, Time sealedAt);
  struct Resumption {
    SessionId id;
    uint32_t epoch = 0;
    uint64_t number = 0;  // the client counts them; 0: it does not
    // Slots and sequences of creates that open the file, and have not been answered.
    std::vector<std::pair<uint16_t, uint64_t>> creates = {};
    std::optional<Reclaim> reclaim = {};  // nothing: the client may keep anything
    SessionOrigin origin = {};
  };
  // Throws kj::Exception of type DISCONNECTED when a later one has come before it.
  kj::Promise<OpenedSession> resume(Resumption resumption, std::vector<OpenedFile> opens,
                                    std::vector<FileLock> locks,
                                    rpc::ClientCallback::Client callback);

  // False: it is ending.
  kj::Promise<bool> renew(std::shared_ptr<Session> session);
  // False: the session has lapsed or is ending, and only renew() can answer.
  bool renewAtOnce(Session& session);
  IdleSessions& idle() { return idle_; }
  // The client's process has exited, so its lease need not run out.
  void exited(std::shared_ptr<Session> session);
  // The connection of that attachment is lost. The session stays until its silence is too long.
  void detached(Session& session, uint64_t attachment);
  // The client unmounts. Unless it is `settled`, requests of killed callers may still be on their
  // way to OSTs, so the session is fenced as for an eviction.
  kj::Promise<void> end(std::shared_ptr<Session> session, bool settled);
  // Returns at once; the session is fenced and ended in the background, when its term is over: the
  // client may not hear of it, and rely on its caches until then.
  void evict(std::shared_ptr<Session> session, const char* why);
  bool valid(SessionId id, uint32_t epoch) const;

  // See `renew` in mds.capnp.
  kj::Duration reconnectSpread() const;

  // Puts the cluster map into the reply that opens or resumes a session, and sends later changes.
  void subscribeToMap(const OpenedSession& opened, rpc::SessionRequest::Reader request,
                      rpc::SessionOpened::Builder reply, MapPublisher::Pin& pin);
  // Sends the cluster map to everybody who has an older one.
  void pushMap() { maps_.publish(); }
  MapPublisher& maps() { return maps_; }
  // Watches the terms, as long as the server runs.
  kj::Promise<void> run();

 private:
  kj::Promise<OpenedSession> admit(OpenSessionOp client, std::vector<OpenedFile> opens,
                                   rpc::ClientCallback::Client callback, SessionOrigin origin);
  kj::Promise<std::vector<InodeId>> closeRemoved(std::shared_ptr<Session> session);
  kj::Promise<void> writeAgain(std::shared_ptr<Session> session);
  bool isInTerm(const Session& session) const;
  kj::Promise<void> lapse(std::shared_ptr<Session> session);
  kj::Promise<void> noteLapse(Session& session, bool lapsed);
  kj::Promise<void> finish(std::shared_ptr<Session> session, bool fence);
  kj::Promise<void> insistOnFinish(std::shared_ptr<Session> session, bool fence);
  kj::Promise<void> reconcile(std::shared_ptr<Session> session);
  kj::Promise<void> reconcileNow(std::shared_ptr<Session> session);
  void extendGrace(Session& session) const;
  void beginEnding(Session& session);
  uint64_t attach(Session& session, rpc::ClientCallback::Client callback, SessionOrigin origin);

  Parts parts_;
  Fence fence_;
  MapPublisher maps_;
  IdleSessions idle_;
  uint32_t admitting_ = 0;  // not in the table yet
  // By the lease clock: when this server began to lead, and when a session last resumed with it
  // for the first time.
  kj::TimePoint ledSince_;
  kj::TimePoint lastReclaim_;
};

}  // namespace trainfs::mds
