// Resolves host names without blocking the caller. getaddrinfo(3) can take any time and cannot be
// cancelled, so it runs on detached threads that nothing waits for, not even the exit of the
// process. All functions are thread-safe.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "trainfs/base/socket_address.h"

namespace trainfs {

// The names that a process has looked up. There is at most one lookup in flight per name. Once a
// name has addresses, requests get them at once and only start a refresh in the background. A
// failed refresh keeps them, so a slow or failing name server affects only names that were never
// resolved.
class NameCache : public std::enable_shared_from_this<NameCache> {
 public:
  // Refreshes use at most half of the threads, which leaves the others for new names.
  static constexpr size_t kThreadsMax = 128;
  static constexpr size_t kNamesMax = 16'384;
  static constexpr size_t kWaitersMax = 16'384;  // of all names together
  // A name is not looked up again for this long after a lookup, whatever its result.
  static constexpr std::chrono::seconds kFreshFor{1};
  static constexpr std::chrono::seconds kPrefetchRetry{30};

  using LookUp = std::function<Resolution(const std::string& host)>;
  using Callback = std::function<void(const Resolution&)>;

  // Create it with std::make_shared: its threads keep it alive.
  explicit NameCache(LookUp lookUp) : lookUp_(std::move(lookUp)) {}
  // The cache of this process, which uses getaddrinfo(3).
  static std::shared_ptr<NameCache> shared();

  // Starts a lookup if the name has no address yet. For servers that are needed after a failover.
  void prefetch(const std::string& host);

 private:
  friend class NameResolver;
  using Clock = std::chrono::steady_clock;
  struct Name {
    Resolution result;
    Clock::time_point lookedUp = Clock::time_point::min();
    bool pending = false;  // queued or in flight; such a name is never evicted
  };
  using Names = std::map<std::string, Name>;
  struct Waiter {
    const void* owner;
    Callback callback;
  };

  void resolve(const std::string& host, const void* owner, Callback callback);
  void cancel(const void* owner);
  // These need mutex_.
  Names::iterator find(const std::string& host);
  void start(Names::iterator name);
  bool startThread();
  void finish(Names::iterator name, Resolution result);

  void work();

  const LookUp lookUp_;
  std::mutex mutex_;
  Names names_;
  std::multimap<std::string, Waiter> waiters_;
  std::deque<Names::iterator> firstLookUps_, refreshes_;
  size_t threads_ = 0, refreshing_ = 0;
};

// The requests of one user of the cache.
class NameResolver {
 public:
  explicit NameResolver(std::shared_ptr<NameCache> cache = NameCache::shared())
      : cache_(std::move(cache)) {}
  // No callback runs after this. Does not wait for lookups.
  ~NameResolver() { cache_->cancel(this); }
  NameResolver(const NameResolver&) = delete;
  NameResolver& operator=(const NameResolver&) = delete;

  // The callback runs before this returns if the result is known. Otherwise it runs on a lookup
  // thread with the cache locked, so it must be short and must not use the cache.
  void resolve(const std::string& host, NameCache::Callback callback) {
    cache_->resolve(host, this, std::move(callback));
  }

 private:
  const std::shared_ptr<NameCache> cache_;
};

// Calls NameCache::prefetch for each MDS address of the form HOST[:PORT].
void prefetchServers(const std::vector<std::string>& addresses);

struct StopRequested : std::runtime_error {
  using std::runtime_error::runtime_error;
};

// True if SIGTERM or SIGINT is blocked and pending.
bool isStopPending();

// For the addresses that a program listens on, before its event loop runs. Blocks. Throws
// StopRequested as soon as isStopPending(), and std::runtime_error if the name has no address.
std::vector<SocketAddress> resolveAtStartup(const std::string& host);

}  // namespace trainfs
