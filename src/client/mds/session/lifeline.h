// Lets the MDS tell the exit of this process from a broken connection. When the kernel closes the
// sockets, it resets one of two connections and closes the other in order. A firewall or a proxy
// treats both alike. See Lifeline in mds.capnp. Belongs to the MDS thread.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <cstdint>

#include "client/mds/session/mds_servers.h"

namespace trainfs::client {

class SessionLifeline {
 public:
  // From the reply that has opened or resumed the session.
  struct Offer {
    uint64_t session = 0, token = 0;
    uint16_t peerPort = 0;
  };
  // Sets `main.lifeline`, unless the MDS refuses. Throws if the MDS is unreachable.
  static kj::Promise<void> attach(MdsConnection& main, Offer offer, MdsServers& servers,
                                  kj::Timer& timer);

  SessionLifeline(kj::AsyncIoStream& main, kj::Own<MdsConnection> own, bool resetsMain);
  // Closes the connection in the way that does not stand for an exit.
  ~SessionLifeline();
  KJ_DISALLOW_COPY_AND_MOVE(SessionLifeline);

 private:
  kj::AsyncIoStream& main_;
  kj::Own<MdsConnection> own_;
  const bool resetsMain_;
};

// Makes the kernel notice within a minute that the server of a silent connection is gone.
void probeWhileSilent(kj::AsyncIoStream& stream);

}  // namespace trainfs::client
