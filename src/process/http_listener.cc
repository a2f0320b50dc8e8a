#include "process/http_listener.h"

#include <fcntl.h>
#include <microhttpd.h>
#include <netinet/in.h>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <stdexcept>
#include <thread>
#include <utility>

#include "trainfs/base/name_resolver.h"

namespace trainfs {
namespace {

// Connections are served in their order, so a scrape waits for those before it. If all of them are
// silent, that takes 4 s, and Prometheus waits for 10. The kernel makes further ones try again.
constexpr unsigned kHttpConnectionsMax = 32;
constexpr int kHttpBacklog = 96;
constexpr std::chrono::seconds kHttpRequestTime{1}, kHttpReplyTime{30};
constexpr unsigned kHttpStandstillSeconds = 2;
constexpr std::chrono::milliseconds kHttpTick{50};

SocketAddress addressToListenOn(const HostPort& at) {
  if (at.host == "*") {
    const bool hasV6 = static_cast<bool>(Descriptor(socket(AF_INET6, SOCK_STREAM, 0)));
    return *numericAddress(hasV6 ? "::" : "0.0.0.0", at.port);
  }
  const auto all = resolveAtStartup(at.host);
  const auto v4 = std::ranges::find(all, AF_INET, [](auto& one) { return one.storage.ss_family; });
  SocketAddress address = v4 != all.end() ? *v4 : all.at(0);
  address.setPort(at.port);
  return address;
}

}  // namespace

Descriptor listeningSocket(const HostPort& at, int backlog, bool isV6Only) {
  const SocketAddress address = addressToListenOn(at);
  Descriptor result(socket(address.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (result) {
    const int yes = 1, v6Only = isV6Only && at.host != "*" ? 1 : 0;
    setsockopt(*result, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    setsockopt(*result, IPPROTO_IPV6, IPV6_V6ONLY, &v6Only, sizeof v6Only);
    if (bind(*result, address.get(), address.bytes) == 0 && listen(*result, backlog) == 0)
      return result;
  }
  const int error = errno;
  const char* hint = error == EADDRNOTAVAIL ? "; the address is not of this node" : "";
  if (error == EADDRINUSE) hint = "; the port is in use";
  throw std::runtime_error("cannot listen on " + hostPortText(at) + ": " + std::strerror(error) +
                           hint);
}

class HttpListener::Impl {
 public:
  Impl(const HostPort& at, std::string purpose, Handler handler)
      : purpose_(std::move(purpose)),
        handler_(std::move(handler)),
        socket_(listeningSocket(at, kHttpBacklog, false)),
        stop_(eventfd(0, EFD_CLOEXEC)) {
    const int copy = fcntl(*socket_, F_DUPFD_CLOEXEC, 0);  // the daemon closes it
    if (copy >= 0 && stop_)
      daemon_.reset(MHD_start_daemon(MHD_USE_EPOLL, 0, nullptr, nullptr, onRequest, this,    //
                                     MHD_OPTION_LISTEN_SOCKET, copy,                         //
                                     MHD_OPTION_CONNECTION_LIMIT, kHttpConnectionsMax,       //
                                     MHD_OPTION_CONNECTION_TIMEOUT, kHttpStandstillSeconds,  //
                                     MHD_OPTION_NOTIFY_CONNECTION, onConnection, this,       //
                                     MHD_OPTION_END));
    if (!daemon_)
      throw std::runtime_error("cannot start libmicrohttpd; check the limit of open files");
    thread_ = std::thread([this] { run(); });
  }
  ~Impl() {
    eventfd_write(*stop_, 1);
    thread_.join();
  }

  uint16_t port() const {
    sockaddr_in6 bound{};  // the port is at the same offset for IPv4
    socklen_t bytes = sizeof bound;
    getsockname(*socket_, reinterpret_cast<sockaddr*>(&bound), &bytes);
    return ntohs(bound.sin6_port);
  }

 private:
  using Clock = std::chrono::steady_clock;

  // The loop is ours because the library's timeout does not limit a peer that sends byte by byte.
  void run() {
    const int events = MHD_get_daemon_info(daemon_.get(), MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    for (int waitMs = 0;;) {
      std::array<pollfd, 2> watched = {{{*stop_, POLLIN, 0}, {events, POLLIN, 0}}};
      poll(watched.data(), watched.size(), waitMs);
      if (watched[0].revents != 0) return;
      const auto begun = Clock::now();
      MHD_run(daemon_.get());
      for (const auto& [connection, deadline] : deadlines_)
        if (deadline < begun)
          shutdown(
              MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
              SHUT_RDWR);
      MHD_UNSIGNED_LONG_LONG dueMs = kHttpTick.count();
      const bool hasTimeout = MHD_get_timeout(daemon_.get(), &dueMs) == MHD_YES;
      if (std::exchange(hasChanged_, false)) {
        waitMs = 0;  // at its limit, the library watches the socket again only in its next run
      } else if (hasTimeout || !deadlines_.empty()) {
        waitMs = static_cast<int>(std::min<MHD_UNSIGNED_LONG_LONG>(dueMs, kHttpTick.count()));
      } else {
        // The socket stays readable while the process is out of descriptors.
        if (watched[1].revents != 0) std::this_thread::sleep_for(kHttpTick);
        waitMs = -1;
      }
    }
  }

  static void onConnection(void* context, MHD_Connection* connection, void**,
                           MHD_ConnectionNotificationCode event) {
    Impl& self = *static_cast<Impl*>(context);
    self.hasChanged_ = true;
    if (event == MHD_CONNECTION_NOTIFY_STARTED)
      self.deadlines_[connection] = Clock::now() + kHttpRequestTime;
    else
      self.deadlines_.erase(connection);
  }

  static MHD_Result onRequest(void* context, MHD_Connection* connection, const char* path,
                              const char* method, const char*, const char*, size_t*, void**) {
    Impl& self = *static_cast<Impl*>(context);
    const auto header = [connection](const char* name) -> std::string {
      const char* value = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
      return value != nullptr ? value : "";
    };
    Reply reply;
    try {
      reply = self.handler_({method, path, header});
    } catch (const std::exception& error) {
      spdlog::error("{}: {}", self.purpose_, error.what());
      reply = {500, "The page has failed; see the log.\n"};
    }
    self.deadlines_[connection] = Clock::now() + kHttpReplyTime;
    const std::unique_ptr<MHD_Response, decltype(&MHD_destroy_response)> response(
        MHD_create_response_from_buffer(reply.body.size(), reply.body.data(),
                                        MHD_RESPMEM_MUST_COPY),
        MHD_destroy_response);
    if (!response) return MHD_NO;
    reply.headers["Connection"] = "close";
    for (const auto& [name, value] : reply.headers)
      MHD_add_response_header(response.get(), name.c_str(), value.c_str());
    return MHD_queue_response(connection, reply.status, response.get());
  }

  const std::string purpose_;
  const Handler handler_;
  const Descriptor socket_, stop_;
  // Only the thread uses these two while it runs.
  std::map<MHD_Connection*, Clock::time_point> deadlines_;
  bool hasChanged_ = false;
  std::unique_ptr<MHD_Daemon, decltype(&MHD_stop_daemon)> daemon_{nullptr, MHD_stop_daemon};
  std::thread thread_;
};

HttpListener::HttpListener(const std::string& at, const std::string& purpose, Handler handler) {
  HostPort place;
  parseListenAddress(at, 0, place);
  try {
    impl_ = std::make_unique<Impl>(place, purpose, std::move(handler));
  } catch (const StopRequested&) {
    throw;
  } catch (const std::exception& error) {
    throw std::runtime_error(purpose + ": " + error.what());
  }
}

HttpListener::~HttpListener() = default;

uint16_t HttpListener::port() const {
  return impl_->port();
}

}  // namespace trainfs
