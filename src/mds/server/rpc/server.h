// The listening end of an MDS: connections in, one bootstrap object each. Serves clients while its
// replica leads. Owned by the MDS event loop.
#pragma once

#include <kj/async-io.h>

#include <map>
#include <memory>
#include <string>

#include "mds/replica/net/request_scheduler.h"
#include "mds/server/admission/entrance.h"
#include "mds/server/rpc/endpoint.h"

namespace trainfs::mds {

class Server final : private kj::TaskSet::ErrorHandler {
 public:
  struct Parts {
    const Network& network;  // to other servers
    kj::ConnectionReceiver& listener;
    Store& store;
    Replica& replica;
    Member self;
    Statistics& statistics;
  };
  // All parts must outlive the server.
  Server(const Parts& parts, ServerOptions options);
  ~Server() noexcept(false);

  // Takes no more connections and refuses every further request. What is in the log is not touched.
  void stop();

  uint16_t port() { return listener_.getPort(); }
  // While the replica leads.
  Core& core() { return *endpoint_->leading(); }

 private:
  struct Connection;
  // An unprivileged connection that may have no session or lease. It can lose its place.
  struct Newcomer {
    kj::TimePoint since;
    std::string host;
    std::shared_ptr<bool> served;
    kj::PromiseFulfiller<void>& displace;
  };
  ServerOptions coreOptions();
  kj::Promise<void> followRole();
  kj::Promise<void> acceptForever();
  kj::Promise<void> publishForever();
  kj::Promise<void> enforcePolicyForever();
  void receive(kj::Own<kj::AsyncIoStream> stream, bool hasDescriptors);
  void admit(kj::Own<kj::AsyncIoStream> stream, Peer peer, kj::Promise<void> barred);
  bool admitLifeline(uint64_t number, kj::PromiseFulfiller<void>& displace);
  bool displaceLifeline();
  bool displaceNewcomer();
  kj::Promise<void> serve(kj::Own<kj::AsyncIoStream> stream, Peer peer, kj::Promise<void> barred);
  void publish();
  void taskFailed(kj::Exception&& exception) override;

  const Network& network_;
  kj::ConnectionReceiver& listener_;
  kj::Timer& timer_;
  std::shared_ptr<Endpoint> endpoint_;
  RequestScheduler scheduler_;
  uint64_t accepted_ = 0;
  std::map<uint64_t, Newcomer> newcomers_;  // in the order of their arrival
  std::map<uint64_t, kj::PromiseFulfiller<void>*> lifelines_;  // likewise; it closes them
  Entrance entrance_;
  kj::Promise<void> accepting_, publishing_, following_, enforcing_;
  kj::TaskSet tasks_;
};

Peer peerOf(kj::AsyncIoStream& stream);
// The bytes that refuse a connection without a key.
std::string keyNeededMessage();

}  // namespace trainfs::mds
