// One connection to a server of an MDT. It lives until it is lost and no call uses it. Belongs to
// the MDS thread.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "mds.capnp.h"
#include "protocol/identity.h"
#include "trainfs/base/host_port.h"

namespace trainfs::client {

class SessionLifeline;

struct MdsConnection : kj::Refcounted {
  explicit MdsConnection(kj::Own<kj::AsyncIoStream> connected)
      : stream(kj::mv(connected)), rpc(*stream), mds(rpc.bootstrap().castAs<rpc::Mds>()) {}

  // Fails all calls in flight. They hold the connection, and its peer may never reply.
  void breakOff() {
    // An exception means that the socket is closed already, which the calls notice too.
    (void)kj::runCatchingExceptions([this] { stream->abortRead(); });
  }

  kj::Own<kj::AsyncIoStream> stream;
  capnp::TwoPartyClient rpc;
  rpc::Mds::Client mds;
  std::optional<rpc::Session::Client> session;
  HostPort server;          // as the client knows it
  std::string host;         // numeric
  std::string wrong;        // why this server is unusable; empty if it is usable
  uint64_t term = 0;        // in which this server leads; 0: it does not, or does not say
  uint64_t mapVersion = 0;  // the newest of this server's maps; each server counts its own
  FileSystemId identity;    // from the last hello, as are the members
  std::vector<std::string> members;
  uint64_t keyId = 0;  // of the key that the client had when it connected
  std::string policy;  // from the last hello, until the server is known to be the right one
  // A map update that overtook the reply to openSession. Its call waits for the fulfiller.
  kj::Own<rpc::MapUpdate::Reader> earlyUpdate;
  kj::Own<kj::PromiseFulfiller<void>> earlyUpdateTaken;
  std::shared_ptr<SessionLifeline> lifeline;  // may be null; refers to `stream`
};

}  // namespace trainfs::client
