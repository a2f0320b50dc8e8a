// Serves WebHDFS over HTTP until it is destroyed. Each request has a thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "gateway/operations.h"
#include "gateway/users.h"

struct mg_context;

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
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  uint16_t port() const;

  struct Counters {
    std::atomic<uint64_t> requests{0}, failures{0}, bytesReceived{0}, bytesSent{0};
  };
  const Counters& counters() const { return counters_; }

 private:
  int answer(mg_connection* connection);
  void perform(HttpExchange& http);

  const ServerConfig config_;
  trainfs_volume* const volume_;
  Appends appends_;
  Counters counters_;
  mg_context* context_ = nullptr;
};

}  // namespace trainfs::gateway
