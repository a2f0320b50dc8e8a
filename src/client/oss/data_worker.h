// One thread of a DataClient: a ring, the connections whose replies it receives, and the requests
// that wait for a better moment. All completions run here.
//
// A worker is woken from another thread only for what is rare: a connection to be made or broken, a
// socket that was full, an answer that overtook the return of its own send. Ordinary requests never
// wake it, see ChannelMux.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "client/oss/data_request.h"
#include "trainfs/base/ring.h"

namespace trainfs::client {

class OssConnection;
class RequestRouter;

// Submission queue entries. A connection has at most two operations under way, so this many are
// rarely exceeded, and then only cost one more submit.
inline constexpr uint32_t kRingEntries = 256;

class DataWorker {
 public:
  DataWorker(RequestRouter& router, const DataClientOptions& options);
  ~DataWorker();

  // Throws std::system_error if its ring cannot be created.
  void start();
  // From now on everything fails with ESHUTDOWN; join() returns when the last completion has run.
  void beginStop();
  void join();

  // ---- any thread ----
  // Has the connection's attend() called soon; once, however often it was asked for since.
  void attend(OssConnection& connection);
  // Routes the request again after the delay.
  void park(Request* request, std::chrono::milliseconds delay);
  // Completes an operation that has no requests.
  void complete(DataOperation* operation);
  // Routes what is parked now: there is a newer map or session.
  void unpark();
  // Reviews the channels of all connections in use: there is a new session.
  void reviewAll();
  // Leaves out what of unwanted operations was never sent.
  void withdraw();
  bool stopping() const { return stopping_.load(std::memory_order_acquire); }
  // Requests that its connections have to answer; the router spreads by it.
  std::atomic<uint32_t>& load() { return load_; }

  // ---- the worker's own thread ----
  Ring& ring() { return *ring_; }
  // Has the connection's timerExpired() called at that time.
  void wakeAt(OssConnection& connection, TimePoint when);
  std::chrono::milliseconds idleTimeout() const { return options_.idleTimeout; }
  // Asks for one of this worker's sockets. If all are taken, it closes an unused one and returns
  // false: ask again later.
  bool claimSocket(OssConnection& connection);
  void releaseSocket(OssConnection& connection);
  // A server's answer ends the request.
  void count(const Request& request, int error);
  // One request of an operation is answered: gives it back, and completes the operation after its
  // last.
  void finish(Request* request, int error);
  // Fails what is left when no worker runs any more; on the thread that destroys the client.
  bool failLeftovers();

 private:
  using ConnectionPtr = std::shared_ptr<OssConnection>;
  struct Inbox {
    std::vector<ConnectionPtr> connections;
    std::vector<std::pair<Request*, std::chrono::milliseconds>> parked;
    std::vector<DataOperation*> operations;
    bool unpark = false, withdraw = false, review = false;
    bool empty() const {
      return connections.empty() && parked.empty() && operations.empty() && !unpark && !withdraw &&
             !review;
    }
  };
  template <typename Put>
  void put(Put put);
  void run(std::promise<void>& started);
  void conclude(DataOperation* operation);
  Inbox takeInbox();
  bool handleInbox();
  void attendNow(const ConnectionPtr& connection);
  void runTimers();
  void checkKeys(TimePoint now);
  void routeParked(bool all, TimePoint now);
  void leaveOutUnwanted();
  void expire(TimePoint now);
  // Those of the parked that are concerned end with that error.
  template <typename Concerned>
  void failParked(Concerned concerned, int error);
  std::chrono::milliseconds untilNextTimer() const;

  RequestRouter& router_;
  const DataClientOptions& options_;
  std::thread thread_;
  std::atomic<bool> stopping_{false};
  std::atomic<uint32_t> load_{0};

  mutable std::mutex mutex_;  // inbox_, and waker_'s being there
  Inbox inbox_;
  std::unique_ptr<Waker> waker_;

  std::unique_ptr<Ring> ring_;
  std::unordered_set<ConnectionPtr> connections_;  // those that have a socket or requests
  std::list<OssConnection*> sockets_;              // in the order in which to try closing them
  std::unordered_map<OssConnection*, std::list<OssConnection*>::iterator> socketOf_;
  bool reportedLimit_ = false;
  std::multimap<TimePoint, std::weak_ptr<OssConnection>> timers_;
  std::multimap<TimePoint, Request*> parked_;
  std::optional<TimePoint> nextExpiry_;  // on `soft` mounts, and after a map with a lost OST
  TimePoint sweepsUntil_;
  TimePoint nextKeyCheck_;  // counts only while there are sockets and a keyring
};

}  // namespace trainfs::client
