// One HTTP request and its response, on a thread of civetweb. A connection carries one request.
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <span>
#include <string>
#include <string_view>

#include "gateway/request.h"

struct mg_connection;

namespace trainfs::gateway {

std::string jsonText(const nlohmann::json& json);  // replaces what is not UTF-8

class HttpExchange {
 public:
  explicit HttpExchange(mg_connection* connection) : connection_(connection) {}

  std::string_view method() const;
  std::string_view target() const;
  std::string_view query() const;
  std::string peer() const;
  std::string header(const char* name) const;  // empty if there is none
  // The URL of this request, with one more parameter.
  std::string urlWith(std::string_view parameter) const;

  // Fills the buffer unless the body ends. Throws RemoteError if the body is cut off.
  size_t readBody(std::span<char> buffer);

  // `headers` are whole lines.
  void respond(int status, std::string_view jsonBody = {}, const std::string& headers = {});
  void respondJson(const nlohmann::json& body);
  // If a response has begun, it stays incomplete, which the client notices.
  void fail(const RemoteError& error);

  // These throw RemoteError if the client is gone.
  void beginData(uint64_t lengthBytes);
  void sendData(std::string_view data);
  void beginChunkedJson();
  void sendChunk(std::string_view text);  // an empty one ends the response

  int status() const { return status_; }  // 0 before the response
  uint64_t bytesReceived() const { return bytesReceived_; }
  uint64_t bytesSent() const { return bytesSent_; }

 private:
  void sendHead(int status, const std::string& headers);
  void discardBody();

  mg_connection* const connection_;
  int status_ = 0;
  bool isBodyRequested_ = false;
  uint64_t bytesReceived_ = 0, bytesSent_ = 0;
};

}  // namespace trainfs::gateway
