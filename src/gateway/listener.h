// Runs libmicrohttpd, with a thread for each connection, until it is destroyed.
//
// A client may keep a file open for hours without sending anything. So a connection needs one of
// the limited slots only while it works, and not while it waits for its client.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <thread>

#include "gateway/http_exchange.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/mutex.h"

struct MHD_Daemon;

namespace trainfs::gateway {

// A semaphore that serves its waiters in order. Otherwise a request that never waits for its
// client, such as a checksum, could keep its slot for all its steps.
class Slots {
 public:
  explicit Slots(uint32_t count) : free_(count) {}
  void acquire();
  void release();

 private:
  struct Waiter {
    std::condition_variable woken;
    bool hasSlot = false;
  };

  Mutex mutex_;
  std::deque<Waiter*> waiters_ GUARDED_BY(mutex_);  // at most one for each connection
  uint32_t free_ GUARDED_BY(mutex_);
};

class Listener {
 public:
  // Both run on the connection's thread.
  struct Handlers {
    std::function<void(HttpExchange&)> perform;  // its exception becomes the response
    std::function<void(const HttpExchange&)> ended;
  };

  // Throws std::runtime_error if it cannot listen.
  Listener(const HostPort& at, uint32_t slots, std::chrono::seconds clientTimeout,
           Handlers handlers);
  ~Listener();  // breaks off all transfers

  uint16_t port() const;

 private:
  struct Callbacks;
  struct Client {
    Client(Listener& listener, MHD_Connection* connection)
        : listener(listener), http(connection, listener.clientTimeout_) {}
    Listener& listener;
    HttpExchange http;
  };

  void dropLateClients();

  const Descriptor socket_;
  const std::chrono::seconds clientTimeout_;
  const Handlers handlers_;
  Slots slots_;
  std::atomic<bool> isStopping_{false};
  Mutex mutex_;
  std::condition_variable stopping_;
  std::map<MHD_Connection*, Client> clients_ GUARDED_BY(mutex_);  // their sockets are open
  MHD_Daemon* daemon_ = nullptr;
  std::thread watchdog_;
};

}  // namespace trainfs::gateway
