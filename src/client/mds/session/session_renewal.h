// Renews the lease of one session, and tells the client until when it may trust its caches. It
// keeps that time in the session's record, for a successor. It gives up the lease of an unused
// session, and gets it back on demand. Owned by an MdsSession, on the MDS thread.
#pragma once

#include <cstdint>

#include "client/mds/held_leases.h"
#include "client/mds/mds_client.h"
#include "client/mds/session/mds_servers.h"
#include "client/mds/session/session_link.h"
#include "client/records/records.h"
#include "trainfs/base/growing_timeout.h"

namespace trainfs::client {

class SessionRenewal {
 public:
  SessionRenewal(SessionLink& link, MdsServers& servers, const MdsClientOptions& options,
                 MdsEvents& events, kj::Timer& timer)
      : link_(link), servers_(servers), options_(options), events_(events), timer_(timer) {}

  // Takes over the lease of an earlier process.
  void inherit(Recorded<MdsSessionRecord> record);
  // The MDS has opened or resumed the session, in reply to a request of the time `sent`.
  void start(const MdsSessionRecord& session, kj::Duration term, BootClock::time_point sent);
  // The MDS has confirmed the session in reply to a request of that time.
  void extend(BootClock::time_point sent);
  // The client has dropped its caches, so it needs no notice of the end of the lease.
  void cancelLapse() { lapse_ = nullptr; }
  kj::Duration term() const { return term_; }

  // Resolves when the MDS refuses a renewal. Throws when the connection is lost. Clears
  // `leases` if the MDS has revoked them while the session was idle.
  kj::Promise<void> renewUntilRefused(MdsConnection& connection, HeldLeases& leases);
  void renewNow();

  // ---- idle sessions: see Session.renew in mds.capnp ----

  // Whether the present server supports them.
  void allowIdling(bool isAllowed) { mayIdle_ = isAllowed && options_.idles; }
  // Call these around a call that needs the lease.
  void beginCall();
  void endCall();
  // Asks for a lease if the session is idle.
  void wake();
  // The client has learned that an idle session is awake. Call it after extend().
  void endIdle();
  // No other client waits for a session that the MDS has stored as idle, so it reconnects after the
  // others. wake() ends the pause.
  kj::Promise<void> pauseWhileIdle();

  // Call these around a request that does not wait for other clients. If no such request gets a
  // reply for a while, an early renewal checks that the server still leads.
  void awaitReply();
  void noteReply();

 private:
  using Request = capnp::Request<rpc::Session::RenewParams, rpc::Session::RenewResults>;

  bool staysIdle() const { return link_.idle && !wantsLease_; }
  kj::Duration interval() const;
  kj::Promise<void> pause(kj::Duration duration);
  void tryBeginIdle(Request& request);
  kj::Promise<void> lapseAt(BootClock::time_point until);
  kj::Promise<void> watchSilence();

  SessionLink& link_;
  MdsServers& servers_;
  const MdsClientOptions& options_;
  MdsEvents& events_;
  kj::Timer& timer_;
  GrowingTimeout timeout_{timer_, 4};  // resuming costs a slow MDS far more than a late renewal
  kj::Duration term_ = 10 * kj::SECONDS;
  kj::Own<kj::PromiseFulfiller<void>> renewNow_;
  kj::Promise<void> lapse_ = nullptr;
  Recorded<MdsSessionRecord> record_;
  uint32_t awaited_ = 0;                                     // replies
  kj::TimePoint silentSince_ = kj::origin<kj::TimePoint>();  // while some are awaited
  bool watchesSilence_ = false;
  bool mayIdle_ = false;
  bool wantsLease_ = false;  // while it is idle
  bool storedIdle_ = false;  // the MDS has confirmed the idle state
  uint32_t calls_ = 0;       // that need the lease
  kj::TimePoint lastCall_ = kj::origin<kj::TimePoint>();
  kj::TaskSet tasks_{link_};
};

}  // namespace trainfs::client
