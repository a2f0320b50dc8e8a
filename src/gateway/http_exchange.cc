#include "gateway/http_exchange.h"

#include <civetweb.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <nlohmann/json.hpp>

#include "trainfs/base/values.h"

namespace trainfs::gateway {
namespace {

constexpr size_t kDiscardedBytesMax = 64 << 20;
constexpr const char* kJsonHeader = "Content-Type: application/json\r\n";

std::string_view orEmpty(const char* text) {
  return text != nullptr ? text : "";
}

RemoteError connectionLost(const char* what) {
  return {400, "java.io.EOFException", what};
}

}  // namespace

std::string jsonText(const nlohmann::json& json) {
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string_view HttpExchange::method() const {
  return mg_get_request_info(connection_)->request_method;
}

std::string_view HttpExchange::target() const {
  return orEmpty(mg_get_request_info(connection_)->local_uri_raw);
}

std::string_view HttpExchange::query() const {
  return orEmpty(mg_get_request_info(connection_)->query_string);
}

std::string HttpExchange::peer() const {
  return mg_get_request_info(connection_)->remote_addr;
}

std::string HttpExchange::header(const char* name) const {
  return std::string(orEmpty(mg_get_header(connection_, name)));
}

std::string HttpExchange::urlWith(std::string_view parameter) const {
  const std::string host = header("Host");
  const auto isHostCharacter = [](unsigned char each) {
    return std::isalnum(each) != 0 || std::string_view(".-_:[]").find(each) != std::string::npos;
  };
  if (host.empty() || !std::ranges::all_of(host, isHostCharacter))
    throw invalidArgument("The request needs a valid Host header");
  const std::string scheme = header("X-Forwarded-Proto") == "https" ? "https" : "http";
  std::string url;
  for (const unsigned char each :
       fmt::format("{}://{}{}?{}&{}", scheme, host, target(), query(), parameter))
    url += each > ' ' && each < 0x7f ? std::string(1, each) : fmt::format("%{:02X}", each);
  return url;
}

size_t HttpExchange::readBody(std::span<char> buffer) {
  if (!std::exchange(isBodyRequested_, true) && lowerCase(header("Expect")) == "100-continue")
    mg_printf(connection_, "HTTP/1.1 100 Continue\r\n\r\n");
  size_t bytes = 0;
  int count = 1;
  while (bytes < buffer.size() &&
         (count = mg_read(connection_, buffer.data() + bytes, buffer.size() - bytes)) > 0)
    bytes += count;
  bytesReceived_ += bytes;
  const long long announced = mg_get_request_info(connection_)->content_length;
  if (count < 0 || (count == 0 && static_cast<long long>(bytesReceived_) < announced))
    throw connectionLost("The body of the request is incomplete");
  return bytes;
}

// Closing a socket with unread data resets it, and the client would lose the response.
void HttpExchange::discardBody() {
  if (!isBodyRequested_ && !header("Expect").empty()) return;
  std::array<char, 16384> buffer;
  for (size_t bytes = 0; bytes < kDiscardedBytesMax; bytes += buffer.size())
    if (mg_read(connection_, buffer.data(), buffer.size()) <= 0) return;
}

void HttpExchange::sendHead(int status, const std::string& headers) {
  discardBody();
  status_ = status;
  const std::string head = fmt::format(
      "HTTP/1.1 {} {}\r\n{}Cache-Control: no-cache\r\nX-Content-Type-Options: nosniff\r\n"
      "Connection: close\r\n\r\n",
      status, mg_get_response_code_text(connection_, status), headers);
  mg_write(connection_, head.data(), head.size());
}

void HttpExchange::respond(int status, std::string_view jsonBody, const std::string& headers) {
  sendHead(status, fmt::format("{}{}Content-Length: {}\r\n", headers,
                               jsonBody.empty() ? "" : kJsonHeader, jsonBody.size()));
  if (!jsonBody.empty()) mg_write(connection_, jsonBody.data(), jsonBody.size());
}

void HttpExchange::respondJson(const nlohmann::json& body) {
  respond(200, jsonText(body));
}

void HttpExchange::fail(const RemoteError& error) {
  if (status_ != 0) return;
  const std::string javaClass = error.javaClass;
  const nlohmann::json details = {{"exception", javaClass.substr(javaClass.rfind('.') + 1)},
                                  {"javaClassName", javaClass},
                                  {"message", error.what()}};
  respond(error.status, jsonText({{"RemoteException", details}}));
}

void HttpExchange::beginData(uint64_t lengthBytes) {
  sendHead(200, fmt::format("Content-Type: application/octet-stream\r\nContent-Length: {}\r\n",
                            lengthBytes));
}

void HttpExchange::sendData(std::string_view data) {
  if (mg_write(connection_, data.data(), data.size()) != std::ssize(data))
    throw connectionLost("The client has stopped reading");
  bytesSent_ += data.size();
}

void HttpExchange::beginChunkedJson() {
  sendHead(200, std::string(kJsonHeader) + "Transfer-Encoding: chunked\r\n");
}

void HttpExchange::sendChunk(std::string_view text) {
  // NOLINTNEXTLINE(bugprone-suspicious-stringview-data-usage): it gets the length too
  if (mg_send_chunk(connection_, text.empty() ? "" : text.data(), text.size()) < 0)
    throw connectionLost("The client has stopped reading");
}

}  // namespace trainfs::gateway
