// Runs civetweb until it is destroyed. Programs that include this must link civetweb.
#pragma once

#include <civetweb.h>

#include <cstdint>
#include <stdexcept>
#include <string>
#include <vector>

namespace trainfs {

class HttpListener {
 public:
  // `options` has civetweb's names and values in turn. The callbacks may run before this returns.
  // Throws std::runtime_error, whose text begins with `failure`, if it cannot listen.
  HttpListener(const std::vector<std::string>& options, const mg_callbacks& callbacks, void* owner,
               const std::string& failure) {
    std::vector<const char*> words;
    words.reserve(options.size() + 1);
    for (const auto& option : options) words.push_back(option.c_str());
    words.push_back(nullptr);
    context_ = mg_start(&callbacks, owner, words.data());
    if (context_ == nullptr)
      throw std::runtime_error(failure +
                               ": the port is in use, or the address is not of this node");
  }
  ~HttpListener() { mg_stop(context_); }
  HttpListener(const HttpListener&) = delete;
  HttpListener& operator=(const HttpListener&) = delete;

  template <typename Owner>
  static Owner& ownerOf(const mg_connection* connection) {
    return *static_cast<Owner*>(mg_get_user_data(mg_get_context(connection)));
  }

  uint16_t port() const {
    mg_server_port first{};
    mg_get_server_ports(context_, 1, &first);
    return first.port;
  }

 private:
  mg_context* context_ = nullptr;
};

}  // namespace trainfs
