// The event loop on which a client's sessions run: its time, its network and its wake-ups. The MDS
// thread has one for the real system, and a simulator passes its own in MdsClientOptions.
#pragma once

#include <kj/async-io.h>

#include "client/mds/mds_call.h"
#include "client/mds/session/mds_servers.h"

namespace trainfs::client {

class MdsLoop {
 public:
  virtual kj::Timer& timer() = 0;
  virtual kj::Network& network() = 0;
  virtual MdsServers::Connect connector() = 0;
  // Resolves when the inbox has work. A call replaces the earlier promise.
  virtual kj::Promise<void> whenWoken(MdsInbox& inbox) = 0;
  virtual void runUntil(kj::Promise<void> end) = 0;

 protected:
  ~MdsLoop() = default;
};

}  // namespace trainfs::client
