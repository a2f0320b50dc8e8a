// The requests of one session to one data port of one OST, in one lane. A channel has its own
// handshake, window and back-off, so it can fail without holding up the other channels of its
// connection. It lives as long as the router, and moves to another connection when its OST moves
// or the feature level rises.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "client/oss/connection/channel_state.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class DataWorker;
class OssConnection;
class OssLinks;
class RequestRouter;

// A data port, and how to talk to it.
struct OssAddress {
  std::string host;
  uint16_t tcpPort = 0;
  bool shared = false;                   // frame version 4
  std::shared_ptr<OssLinks> links = {};  // null: the OSS has no address but `host`
  friend auto operator<=>(const OssAddress&, const OssAddress&) = default;
};

struct OssTarget {
  OssAddress address;
  uint32_t portCount = 0;  // of the OST
  uint32_t chainVersion = 0;
};

class OssChannel {
 public:
  OssChannel(RequestRouter& router, DataWorker& worker, ChannelKey key, OssTarget target);

  // Any thread. False if the request was planned for another number of ports, or the client is
  // stopping: route it again.
  bool submit(Request* request);
  void setTarget(OssTarget target);
  uint32_t load() const { return state_.load.load(std::memory_order_relaxed); }

 private:
  // On the worker's thread, when the channel is closed: attaches it to its target's connection.
  void relocate();

  RequestRouter& router_;
  DataWorker& worker_;
  Mutex mutex_;  // taken before the mutex of a ChannelMux
  OssTarget target_ GUARDED_BY(mutex_);
  std::shared_ptr<OssConnection> connection_ GUARDED_BY(mutex_);
  ChannelState state_;  // last: its grant fetch calls into the connection
};

}  // namespace trainfs::client
