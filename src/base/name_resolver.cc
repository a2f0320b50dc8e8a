#include "trainfs/base/name_resolver.h"

#include <pthread.h>

#include <csignal>
#include <future>
#include <system_error>
#include <thread>

#include "trainfs/base/host_port.h"

namespace trainfs {

std::shared_ptr<NameCache> NameCache::shared() {
  // Never destroyed, because other threads may use it while the process exits.
  static const auto* cache =
      new std::shared_ptr<NameCache>(std::make_shared<NameCache>(&lookUpHost));
  return *cache;
}

void NameCache::resolve(const std::string& host, const void* owner, Callback callback) {
  if (auto address = numericAddress(host, 0)) return callback({.addresses = {*address}});
  Resolution result{.error = "too many host name lookups are pending"};
  {
    std::lock_guard lock(mutex_);
    auto found = find(host);
    if (found != names_.end()) {
      Name& name = found->second;
      if (!name.pending && Clock::now() >= name.lookedUp + kFreshFor) start(found);
      if (!name.pending || !name.result.addresses.empty()) {
        result = name.result;
      } else if (waiters_.size() < kWaitersMax) {
        waiters_.emplace(host, Waiter{owner, std::move(callback)});
        return;
      }
    }
  }
  callback(result);
}

void NameCache::prefetch(const std::string& host) {
  if (numericAddress(host, 0)) return;
  std::lock_guard lock(mutex_);
  auto found = find(host);
  if (found == names_.end()) return;
  const Name& name = found->second;
  if (name.pending || !name.result.addresses.empty()) return;
  if (Clock::now() >= name.lookedUp + kPrefetchRetry) start(found);
}

void NameCache::cancel(const void* owner) {
  std::lock_guard lock(mutex_);
  std::erase_if(waiters_, [&](const auto& waiter) { return waiter.second.owner == owner; });
}

// Adds the name if it is new. In a full table it replaces the name that was looked up longest ago.
// Returns the end if all names are pending.
NameCache::Names::iterator NameCache::find(const std::string& host) {
  if (names_.size() >= kNamesMax && !names_.contains(host)) {
    auto oldest = names_.end();
    for (auto each = names_.begin(); each != names_.end(); ++each) {
      if (each->second.pending) continue;
      if (oldest == names_.end() || each->second.lookedUp < oldest->second.lookedUp) oldest = each;
    }
    if (oldest == names_.end()) return oldest;
    names_.erase(oldest);
  }
  return names_.try_emplace(host).first;
}

void NameCache::start(Names::iterator name) {
  bool isRefresh = !name->second.result.addresses.empty();
  bool needsThread = threads_ < (isRefresh ? kThreadsMax / 2 : kThreadsMax);
  if (needsThread && !startThread() && threads_ == 0)
    return finish(name, {.error = "cannot start a thread for the host name lookup"});
  name->second.pending = true;
  (isRefresh ? refreshes_ : firstLookUps_).push_back(name);
}

bool NameCache::startThread() {
  // The thread inherits this mask, so it never takes a signal that is meant for an event loop.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  bool started = true;
  try {
    std::thread([self = shared_from_this()] { self->work(); }).detach();
    ++threads_;
  } catch (const std::system_error&) {
    started = false;
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return started;
}

void NameCache::work() {
  pthread_setname_np(pthread_self(), "resolver");
  std::unique_lock lock(mutex_);
  for (;;) {
    bool isRefresh = firstLookUps_.empty();
    if (isRefresh && (refreshes_.empty() || refreshing_ >= kThreadsMax / 2)) break;
    auto& queue = isRefresh ? refreshes_ : firstLookUps_;
    auto name = queue.front();
    queue.pop_front();
    refreshing_ += isRefresh;
    lock.unlock();
    Resolution result = lookUp_(name->first);
    lock.lock();
    refreshing_ -= isRefresh;
    finish(name, std::move(result));
  }
  --threads_;
}

void NameCache::finish(Names::iterator name, Resolution result) {
  Name& entry = name->second;
  if (!result.addresses.empty() || entry.result.addresses.empty()) entry.result = std::move(result);
  entry.lookedUp = Clock::now();
  entry.pending = false;
  auto [first, last] = waiters_.equal_range(name->first);
  for (auto waiter = first; waiter != last; ++waiter) waiter->second.callback(entry.result);
  waiters_.erase(first, last);
}

void prefetchServers(const std::vector<std::string>& addresses) {
  for (const auto& address : addresses)
    if (HostPort server; parseHostPort(address, kDefaultMdsPort, server))
      NameCache::shared()->prefetch(server.host);
}

bool isStopPending() {
  sigset_t pending;
  sigpending(&pending);
  return sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1;
}

std::vector<SocketAddress> resolveAtStartup(const std::string& host) {
  std::promise<Resolution> promise;
  auto future = promise.get_future();
  NameResolver resolver;
  resolver.resolve(host, [&](const Resolution& result) { promise.set_value(result); });
  while (future.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready)
    if (isStopPending()) throw StopRequested("stopped during the lookup of " + host);
  Resolution result = future.get();
  if (result.addresses.empty())
    throw std::runtime_error("cannot resolve the host name " + host + ": " + result.error);
  return std::move(result.addresses);
}

}  // namespace trainfs
