// The listening end of an MDS: connections in, one bootstrap object each. Serves clients while its
// replica leads. Owned by the MDS event loop.
#pragma once

#include <kj/async-io.h>

#include <memory>

#include "mds/rpc/endpoint.h"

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
  kj::Promise<void> followRole();
  kj::Promise<void> acceptForever();
  kj::Promise<void> publishForever();
  kj::Promise<void> serve(kj::Own<kj::AsyncIoStream> stream);
  void publish();
  void noteRefusal(kj::AsyncIoStream& stream);
  void taskFailed(kj::Exception&& exception) override;

  const Network& network_;
  kj::ConnectionReceiver& listener_;
  kj::Timer& timer_;
  std::shared_ptr<Endpoint> endpoint_;
  uint32_t connections_ = 0;
  uint32_t refusals_ = 0;  // not told yet
  kj::TimePoint nextRefusalTold_ = kj::origin<kj::TimePoint>();
  kj::Promise<void> accepting_, publishing_, following_;
  kj::TaskSet tasks_;
};

}  // namespace trainfs::mds
