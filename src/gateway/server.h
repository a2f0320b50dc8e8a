// Serves WebHDFS over HTTP until it is destroyed. Each request has a thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "gateway/operations.h"
#include "gateway/users.h"
#include "process/http_listener.h"

namespace trainfs::gateway {

struct ServerConfig {
  std::string listen;  // HOST:PORT
  uint32_t threads = 0;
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
  static mg_callbacks callbacks();
  int answer(mg_connection* connection);
  void perform(HttpExchange& http);

  const ServerConfig config_;
  trainfs_volume* const volume_;
  Appends appends_;
  Counters counters_;
  HttpListener listener_;  // last, because its threads use the other members
};

}  // namespace trainfs::gateway
