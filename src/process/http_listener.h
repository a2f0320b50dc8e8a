// A small HTTP server for pages that are made in memory: the metrics and the manager's web page. It
// runs libmicrohttpd on one thread of its own until it is destroyed.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "trainfs/base/descriptor.h"
#include "trainfs/base/host_port.h"

namespace trainfs {

// The host "*" means all IPv4 and IPv6 addresses, and so does "::" unless `isV6Only`. A name means
// its IPv4 address if it has one. Throws std::runtime_error if it cannot listen.
Descriptor listeningSocket(const HostPort& at, int backlog, bool isV6Only);

class HttpListener {
 public:
  struct Request {
    std::string method, path;
    std::function<std::string(const char* name)> header;  // empty if there is none
  };
  struct Reply {
    unsigned status = 200;
    std::string body;
    std::map<std::string, std::string> headers = {{"Content-Type", "text/plain; charset=utf-8"}};
  };
  // Must not wait. It may run before the constructor returns. An exception becomes status 500.
  using Handler = std::function<Reply(const Request&)>;

  // `at` is HOST:PORT. Throws std::runtime_error, whose text begins with `purpose`, if it cannot
  // listen there.
  HttpListener(const std::string& at, const std::string& purpose, Handler handler);
  ~HttpListener();
  HttpListener(const HttpListener&) = delete;
  HttpListener& operator=(const HttpListener&) = delete;

  uint16_t port() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace trainfs
