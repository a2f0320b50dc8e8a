#include "gateway/http_exchange.h"

#include <microhttpd.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include <algorithm>
#include <cctype>
#include <nlohmann/json.hpp>

#include "gateway/peer.h"
#include "trainfs/base/values.h"

namespace trainfs::gateway {
namespace {

constexpr size_t kHeadBytesMax = 64 << 10;
constexpr std::chrono::seconds kHeadTimeout{60};
constexpr size_t kResponseBlockBytes = 256 << 10;

// Repeated headers become a list, which is invalid as a length, an encoding or a host.
MHD_Result collectHeader(void* all, MHD_ValueKind, const char* name, const char* text) {
  std::string value = text == nullptr ? "" : text;
  value.erase(value.find_last_not_of(" \t") + 1);
  auto& headers = *static_cast<std::map<std::string, std::string>*>(all);
  const auto [entry, isNew] = headers.try_emplace(lowerCase(name), value);
  if (!isNew && entry->second != value) entry->second += ", " + value;
  return MHD_YES;
}

std::string remoteExceptionText(const RemoteError& error) {
  const std::string javaClass = error.javaClass;
  const nlohmann::json details = {{"exception", javaClass.substr(javaClass.rfind('.') + 1)},
                                  {"javaClassName", javaClass},
                                  {"message", error.what()}};
  return jsonText({{"RemoteException", details}});
}

}  // namespace

std::string jsonText(const nlohmann::json& json) {
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

HttpExchange::HttpExchange(MHD_Connection* connection, std::chrono::seconds timeout)
    : connection_(connection),
      socket_(MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd),
      timeout_(timeout),
      deadline_(Clock::now() + kHeadTimeout) {
  if (const auto address = peerAddress(socket_)) peer_ = address->host();
}

std::string HttpExchange::header(const char* name) const {
  const auto found = headers_.find(lowerCase(name));
  return found == headers_.end() ? "" : found->second;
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

void HttpExchange::receiveBody(std::unique_ptr<BodySink> sink) {
  received_.reserve(kTransferBytes);
  sink_ = std::move(sink);
}

// The jars of Hadoop 3.5.0 that Spark ships lack the class that parses a Content-Type, and fail on
// any. No version of the client needs the header, and none identifies itself beyond Java's default.
const char* HttpExchange::jsonType() const {
  const bool mayBeHadoop = header("User-Agent").starts_with("Java/") &&
                           header("Accept").find("json") == std::string::npos;
  return mayBeHadoop ? nullptr : "application/json";
}

void HttpExchange::respond(int status, std::string jsonBody, const std::string& location) {
  status_ = status;
  text_ = std::move(jsonBody);
  lengthBytes_ = text_.size();
  contentType_ = text_.empty() ? nullptr : jsonType();
  location_ = location;
}

void HttpExchange::respondJson(const nlohmann::json& body) {
  respond(200, jsonText(body));
}

void HttpExchange::streamData(uint64_t lengthBytes, BodySource source) {
  source_ = std::move(source);
  unsent_ = source_();
  status_ = 200;
  lengthBytes_ = lengthBytes;
  contentType_ = "application/octet-stream";
  isFileData_ = true;
}

void HttpExchange::streamJson(BodySource source) {
  source_ = std::move(source);
  unsent_ = source_();
  status_ = 200;
  lengthBytes_ = MHD_SIZE_UNKNOWN;
  contentType_ = jsonType();
}

bool HttpExchange::attempt(const std::function<void()>& step) {
  try {
    step();
    return true;
  } catch (const RemoteError& error) {
    if (std::string_view(error.javaClass) == "java.io.IOException")
      spdlog::warn("{}", error.what());
    fail(error);
  } catch (const std::exception& error) {
    spdlog::error("cannot serve {}: {}", target_, error.what());
    fail({500, "java.lang.RuntimeException", error.what()});
  }
  return false;
}

void HttpExchange::fail(const RemoteError& error) {
  failure_ = error.what();
  sink_.reset();
  source_ = nullptr;
  if (!isResponding_) respond(error.status, remoteExceptionText(error));
}

void HttpExchange::onUrl(std::string_view url) {
  if (constexpr std::string_view kScheme = "http://"; url.starts_with(kScheme))
    url.remove_prefix(std::min(url.find_first_of("/?", kScheme.size()), url.size()));
  const size_t mark = url.find('?');
  target_ = url.substr(0, mark);
  query_ = mark == std::string_view::npos ? "" : url.substr(mark + 1);
}

// libmicrohttpd 0.9 accepts two different lengths, and encodings that it cannot decode.
void HttpExchange::checkHead() const {
  const auto* size = MHD_get_connection_info(connection_, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE);
  if (size != nullptr && size->header_size > kHeadBytesMax)
    throw invalidArgument("The headers of the request are longer than 64 KiB");
  if (headers_.contains("transfer-encoding") && lowerCase(header("Transfer-Encoding")) != "chunked")
    throw invalidArgument("The only supported Transfer-Encoding is chunked");
  if (header("Content-Length").find(',') != std::string::npos)
    throw invalidArgument("The request has two values of Content-Length");
}

// A body that is not needed is read all the same, unless the client waits before it sends it.
// Closing a socket with unread data resets it, and the client would lose the response.
bool HttpExchange::onHead(const char* method, const std::function<void(HttpExchange&)>& perform) {
  method_ = method;
  MHD_get_connection_values(connection_, MHD_HEADER_KIND, collectHeader, &headers_);
  if (!attempt([&] { checkHead(); })) return true;
  attempt([&] { perform(*this); });
  return !sink_ && lowerCase(header("Expect")) == "100-continue";
}

void HttpExchange::onBody(std::string_view data) {
  while (sink_ && !data.empty()) {
    const std::string_view piece = data.substr(0, kTransferBytes - received_.size());
    received_ += piece;
    bytesReceived_ += piece.size();
    data.remove_prefix(piece.size());
    if (received_.size() == kTransferBytes) flushBody();
  }
}

void HttpExchange::flushBody() {
  attempt([&] { sink_->write(received_); });
  received_.clear();
}

void HttpExchange::onBodyEnd() {
  if (sink_) flushBody();
  if (sink_) attempt([&] { sink_->finish(); });
  sink_.reset();
}

bool HttpExchange::queueResponse(MHD_ContentReaderCallback read, void* argument) {
  isResponding_ = true;
  const std::unique_ptr<MHD_Response, decltype(&MHD_destroy_response)> response(
      source_ ? MHD_create_response_from_callback(lengthBytes_, kResponseBlockBytes, read, argument,
                                                  nullptr)
              : MHD_create_response_from_buffer(text_.size(), text_.data(), MHD_RESPMEM_MUST_COPY),
      MHD_destroy_response);
  const auto add = [&](const char* name, const char* value) {
    return MHD_add_response_header(response.get(), name, value) == MHD_YES;
  };
  return response && (contentType_ == nullptr || add("Content-Type", contentType_)) &&
         (location_.empty() || add("Location", location_.c_str())) &&
         add("Cache-Control", "no-cache") && add("X-Content-Type-Options", "nosniff") &&
         add("Connection", "close") &&
         MHD_queue_response(connection_, status_, response.get()) == MHD_YES;
}

ssize_t HttpExchange::readResponse(std::span<char> buffer) {
  if (unsent_.empty() && !attempt([&] { unsent_ = source_(); }))
    return MHD_CONTENT_READER_END_WITH_ERROR;
  if (unsent_.empty()) return MHD_CONTENT_READER_END_OF_STREAM;
  const size_t bytes = unsent_.copy(buffer.data(), buffer.size());
  unsent_.remove_prefix(bytes);
  if (isFileData_) bytesSent_ += bytes;
  return static_cast<ssize_t>(bytes);
}

// libmicrohttpd then sees the end of the stream, and ends the request.
void HttpExchange::dropIfLate() {
  if (Clock::now() < deadline_.load()) return;
  isLate_ = true;
  shutdown(socket_, isResponding_ ? SHUT_RDWR : SHUT_RD);
}

void HttpExchange::onEnd(bool isComplete) {
  endWaiting();
  // An error page of libmicrohttpd itself is complete, but is not our response.
  if (failure_.empty() && !(isComplete && isResponding_))
    fail(connectionLost(isLate_ ? "Timed out while waiting for the client"
                                : "The request is malformed, or the connection has ended"));
  source_ = nullptr;
  kept_.reset();
  if (!isLate_ || isResponding_) return;
  // libmicrohttpd cannot respond in the middle of a request.
  const std::string response =
      fmt::format("HTTP/1.1 {} {}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{}", status_,
                  MHD_get_reason_phrase_for(status_), text_.size(), text_);
  send(socket_, response.data(), response.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

}  // namespace trainfs::gateway
