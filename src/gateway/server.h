// Serves WebHDFS over HTTP until it is destroyed. Each request has a thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "gateway/listener.h"
#include "gateway/operations.h"
#include "gateway/users.h"

namespace trainfs::gateway {

struct ServerConfig {
  HostPort listen;
  uint32_t threads = 0;
  std::chrono::seconds clientTimeout{};
  UserPolicy users;
};

class Server {
 public:
  // Throws std::runtime_error if it cannot listen. `volume` must outlive it.
  Server(ServerConfig config, trainfs_volume* volume);

  uint16_t port() const { return listener_.port(); }

  struct Counters {
    std::atomic<uint64_t> requests{0}, failures{0}, bytesReceived{0}, bytesSent{0};
  };
  const Counters& counters() const { return counters_; }

 private:
  void perform(HttpExchange& http);
  void count(const HttpExchange& http);

  const ServerConfig config_;
  trainfs_volume* const volume_;
  Appends appends_;
  Counters counters_;
  Listener listener_;  // last, because its threads use the other members
};

}  // namespace trainfs::gateway
