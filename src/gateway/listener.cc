#include "gateway/listener.h"

#include <fcntl.h>
#include <microhttpd.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include <array>
#include <cstdarg>
#include <cstdio>

#include "gateway/peer.h"
#include "process/http_listener.h"

namespace trainfs::gateway {
namespace {

constexpr int kListenBacklog = 4096;
constexpr unsigned kConnectionsMax = 4096;  // further ones are closed
// Holds the head of a request, and the buffers of the socket.
constexpr size_t kConnectionMemoryBytes = 256 << 10;

void setSocketOption(int socket, int level, int option, int value) {
  setsockopt(socket, level, option, &value, sizeof value);
}

Descriptor gatewaySocket(const HostPort& at) {
  Descriptor result = listeningSocket(at, kListenBacklog, true);
  // Connections inherit these. A host that has crashed is noticed after two minutes.
  setSocketOption(*result, IPPROTO_TCP, TCP_NODELAY, 1);
  setSocketOption(*result, SOL_SOCKET, SO_KEEPALIVE, 1);
  setSocketOption(*result, IPPROTO_TCP, TCP_KEEPIDLE, 60);
  setSocketOption(*result, IPPROTO_TCP, TCP_KEEPINTVL, 10);
  setSocketOption(*result, IPPROTO_TCP, TCP_KEEPCNT, 6);
  return result;
}

}  // namespace

void Slots::acquire() {
  MutexLock lock(mutex_);
  if (free_ > 0) {
    --free_;
    return;
  }
  Waiter waiter;
  waiters_.push_back(&waiter);
  while (!waiter.hasSlot) waiter.woken.wait(lock);
}

void Slots::release() {
  const MutexLock lock(mutex_);
  if (waiters_.empty()) {
    ++free_;
    return;
  }
  waiters_.front()->hasSlot = true;
  waiters_.front()->woken.notify_one();
  waiters_.pop_front();
}

struct Listener::Callbacks {
  // Runs a step of a request in a slot. Returns `refusal` if the listener is stopping.
  template <typename Result, typename Step>
  static Result work(Client& client, Result refusal, const Step& step) {
    Listener& listener = client.listener;
    client.http.endWaiting();
    listener.slots_.acquire();
    const Result result = listener.isStopping_ ? refusal : step();
    listener.slots_.release();
    client.http.beginWaiting();
    return result;
  }

  static void onConnection(void* self, MHD_Connection* connection, void** context,
                           MHD_ConnectionNotificationCode event) {
    Listener& listener = *static_cast<Listener*>(self);
    const MutexLock lock(listener.mutex_);
    if (event == MHD_CONNECTION_NOTIFY_STARTED) {
      *context = &listener.clients_.try_emplace(connection, listener, connection).first->second;
    } else {
      listener.clients_.erase(connection);
    }
  }

  // Only this callback gets the URL before it is decoded, which would cut it at an encoded NUL.
  static void* onUrl(void*, const char* url, MHD_Connection* connection) {
    auto* client = static_cast<Client*>(
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context);
    client->http.onUrl(url == nullptr ? "" : url);
    return client;
  }

  // It is called for the head, for each piece of the body, and at the end of the body.
  static MHD_Result onRequest(void*, MHD_Connection*, const char*, const char* method, const char*,
                              const char* data, size_t* bytes, void** context) {
    Client& client = *static_cast<Client*>(*context);
    HttpExchange& http = client.http;
    return work(client, MHD_NO, [&] {
      bool responds = false;
      if (http.method().empty()) {
        if (*method == '\0') return MHD_NO;
        responds = http.onHead(method, client.listener.handlers_.perform);
      } else if (*bytes != 0) {
        http.onBody({data, std::exchange(*bytes, 0)});
      } else {
        http.onBodyEnd();
        responds = true;
      }
      return !responds || http.queueResponse(onWritable, &client) ? MHD_YES : MHD_NO;
    });
  }

  static ssize_t onWritable(void* context, uint64_t, char* buffer, size_t bytes) {
    Client& client = *static_cast<Client*>(context);
    return work(client, MHD_CONTENT_READER_END_WITH_ERROR,
                [&] { return client.http.readResponse({buffer, bytes}); });
  }

  static void onEnd(void*, MHD_Connection*, void** context, MHD_RequestTerminationCode reason) {
    if (*context == nullptr) return;
    Client& client = *static_cast<Client*>(*context);
    client.http.onEnd(reason == MHD_REQUEST_TERMINATED_COMPLETED_OK);
    client.listener.handlers_.ended(client.http);
  }

  __attribute__((format(printf, 2, 0))) static void log(void*, const char* format,
                                                        va_list arguments) {
    std::array<char, 512> buffer{};
    if (std::vsnprintf(buffer.data(), buffer.size(), format, arguments) < 0) return;
    const std::string_view text(buffer.data());
    spdlog::debug("{}", text.substr(0, text.find('\n')));
  }
};

Listener::Listener(const HostPort& at, uint32_t slots, std::chrono::seconds clientTimeout,
                   Handlers handlers)
    : socket_(gatewaySocket(at)),
      clientTimeout_(clientTimeout),
      handlers_(std::move(handlers)),
      slots_(slots) {
  const unsigned flags = MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD |
                         MHD_USE_ITC | MHD_USE_ERROR_LOG;
  const int copy = fcntl(*socket_, F_DUPFD_CLOEXEC, 0);  // the daemon closes it
  if (copy >= 0)
    daemon_ = MHD_start_daemon(flags, 0, nullptr, nullptr, Callbacks::onRequest, nullptr,    //
                               MHD_OPTION_EXTERNAL_LOGGER, Callbacks::log, nullptr,          //
                               MHD_OPTION_LISTEN_SOCKET, copy,                               //
                               MHD_OPTION_CONNECTION_LIMIT, kConnectionsMax,                 //
                               MHD_OPTION_CONNECTION_MEMORY_LIMIT, kConnectionMemoryBytes,   //
                               MHD_OPTION_NOTIFY_CONNECTION, Callbacks::onConnection, this,  //
                               MHD_OPTION_URI_LOG_CALLBACK, Callbacks::onUrl, nullptr,       //
                               MHD_OPTION_NOTIFY_COMPLETED, Callbacks::onEnd, nullptr,       //
                               MHD_OPTION_END);
  if (daemon_ == nullptr)
    throw std::runtime_error("cannot start libmicrohttpd on " + hostPortText(at) +
                             "; check the limits of open files and of threads");
  watchdog_ = std::thread([this] { dropLateClients(); });
}

Listener::~Listener() {
  {
    const MutexLock lock(mutex_);
    isStopping_ = true;
  }
  stopping_.notify_one();
  watchdog_.join();
  MHD_stop_daemon(daemon_);
}

uint16_t Listener::port() const {
  return portOf(ownAddress(*socket_));
}

// The library's timeout also counts the time in which a request waits for the file system. And with
// a thread for each connection, version 1.0.1 cannot have one for the head and one for the body.
void Listener::dropLateClients() {
  MutexLock lock(mutex_);
  while (!isStopping_) {
    for (auto& [connection, client] : clients_) client.http.dropIfLate();
    stopping_.wait_for(lock, std::chrono::seconds(1));
  }
}

}  // namespace trainfs::gateway
