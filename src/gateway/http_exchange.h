// One HTTP request and its response. A connection carries one request.
//
// libmicrohttpd reads and writes the socket. So an operation does not wait for its client: it
// leaves a sink for the request's body, or a source for the response's. All methods but
// dropIfLate() run on the connection's thread.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <span>
#include <string>
#include <string_view>

#include "gateway/request.h"

struct MHD_Connection;

namespace trainfs::gateway {

// All the memory that a transfer needs, besides the buffers of the libraries.
constexpr size_t kTransferBytes = 2 << 20;

std::string jsonText(const nlohmann::json& json);  // replaces what is not UTF-8

// Its methods may throw. It is destroyed before the response is sent, or when the client is gone.
class BodySink {
 public:
  virtual ~BodySink() = default;
  virtual void write(std::string_view data) = 0;  // kTransferBytes, unless the body ends
  virtual void finish() = 0;                      // after the whole body; it sets the response
};

// Returns the next piece, which is valid until the next call, and nothing at the end. An exception
// of the first call becomes the response. A later one leaves the response incomplete.
using BodySource = std::function<std::string_view()>;

class HttpExchange {
 public:
  using Clock = std::chrono::steady_clock;

  // `timeout` limits each pause of the client in a body, both in reading and in writing.
  HttpExchange(MHD_Connection* connection, std::chrono::seconds timeout);

  // For operations.
  std::string_view method() const { return method_; }
  std::string_view target() const { return target_; }  // still percent-encoded, like the query
  std::string_view query() const { return query_; }
  int socket() const { return socket_; }
  const std::string& peer() const { return peer_; }
  std::string header(const char* name) const;  // empty if there is none
  // The URL of this request, with one more parameter.
  std::string urlWith(std::string_view parameter) const;

  // Keeps what the sink or the source refers to.
  void keep(std::shared_ptr<void> state) { kept_ = std::move(state); }
  void receiveBody(std::unique_ptr<BodySink> sink);
  void respond(int status, std::string jsonBody = {}, const std::string& location = {});
  void respondJson(const nlohmann::json& body);
  void streamData(uint64_t lengthBytes, BodySource source);
  void streamJson(BodySource source);

  // For the listener, in this order.
  void onUrl(std::string_view url);
  // True: respond at once, without the body.
  bool onHead(const char* method, const std::function<void(HttpExchange&)>& perform);
  void onBody(std::string_view data);
  void onBodyEnd();
  bool queueResponse(ssize_t (*read)(void*, uint64_t, char*, size_t), void* argument);
  ssize_t readResponse(std::span<char> buffer);  // a count, or a code of libmicrohttpd
  void onEnd(bool isComplete);

  // The timeout runs only between these calls.
  void beginWaiting() { deadline_ = Clock::now() + timeout_; }
  void endWaiting() { deadline_ = Clock::time_point::max(); }
  void dropIfLate();  // thread-safe

  int status() const { return status_; }                   // 0 without a response
  const std::string& failure() const { return failure_; }  // empty if there is none
  uint64_t bytesReceived() const { return bytesReceived_; }
  uint64_t bytesSent() const { return bytesSent_; }

 private:
  void checkHead() const;
  bool attempt(const std::function<void()>& step);
  void fail(const RemoteError& error);
  void flushBody();
  const char* jsonType() const;

  MHD_Connection* const connection_;
  const int socket_;
  const std::chrono::seconds timeout_;
  std::atomic<Clock::time_point> deadline_;
  std::atomic<bool> isLate_{false}, isResponding_{false};

  std::string peer_, method_, target_, query_;
  std::map<std::string, std::string> headers_;  // by their names in lower case
  std::shared_ptr<void> kept_;                  // outlives sink_ and source_
  std::unique_ptr<BodySink> sink_;
  std::string received_;  // what sink_ has not got yet

  int status_ = 0;
  const char* contentType_ = nullptr;
  std::string location_, text_, failure_;
  uint64_t lengthBytes_ = 0;
  BodySource source_;
  std::string_view unsent_;  // from source_
  bool isFileData_ = false;
  uint64_t bytesReceived_ = 0, bytesSent_ = 0;
};

}  // namespace trainfs::gateway
