#include "client/oss/address_resolver.h"

namespace trainfs::client {

AddressResolver::~AddressResolver() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void AddressResolver::resolve(std::string host, uint16_t port, uint32_t turn, Callback callback) {
  {
    std::lock_guard lock(mutex_);
    if (queries_.size() < kQueriesMax) {
      queries_.push_back({std::move(host), port, turn, std::move(callback)});
      if (!thread_.joinable()) thread_ = std::thread([this] { serve(); });
      changed_.notify_one();
      return;
    }
  }
  callback("too many host name lookups are pending", {});
}

void AddressResolver::serve() {
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait(lock, [this] { return stopping_ || !queries_.empty(); });
    if (stopping_) return;
    Query query = std::move(queries_.front());
    queries_.pop_front();
    lock.unlock();
    SocketAddress address;
    std::string wrong = lookUpAddress(query.host, query.port, query.turn, address);
    query.callback(std::move(wrong), address);
    lock.lock();
  }
}

}  // namespace trainfs::client
