// Serves the read-only web page over HTTP, on threads of its own.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

struct mg_connection;
struct mg_context;

namespace trainfs::manager {

class WebServer {
 public:
  // They run on its threads, and must not wait.
  struct Content {
    std::function<std::string()> page, json;
  };

  // `at` is HOST:PORT. Throws std::runtime_error if it cannot listen there.
  WebServer(const std::string& at, std::string token, Content content);
  ~WebServer();
  WebServer(const WebServer&) = delete;
  WebServer& operator=(const WebServer&) = delete;

  uint16_t port() const;

 private:
  int answer(mg_connection* connection) const;

  const std::string token_;
  const Content content_;
  mg_context* context_ = nullptr;
};

}  // namespace trainfs::manager
