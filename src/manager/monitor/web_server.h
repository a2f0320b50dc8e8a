// Serves the read-only web page over HTTP, on a thread of its own.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "process/http_listener.h"

namespace trainfs::manager {

class WebServer {
 public:
  // They run on its thread, and must not wait.
  struct Content {
    std::function<std::string()> page, json;
  };

  // `at` is HOST:PORT. Throws std::runtime_error if it cannot listen there.
  WebServer(const std::string& at, std::string token, Content content);

  uint16_t port() const { return listener_.port(); }

 private:
  HttpListener::Reply answer(const HttpListener::Request& request) const;

  const std::string token_;
  const Content content_;
  HttpListener listener_;  // last, because its thread uses the other members
};

}  // namespace trainfs::manager
