// Holds back the queue of one channel while the grants of its requests are fetched. The requests
// keep their places, so timeouts, withdrawals and new sessions treat them like any other queued
// request. Guarded by the mutex that guards the queue.
#pragma once

#include <functional>
#include <memory>

#include "client/base/grant_table.h"
#include "client/oss/data_request.h"

namespace trainfs::client {

class GrantWait {
 public:
  GrantWait() = default;
  GrantWait(const GrantWait&) = delete;
  ~GrantWait() { cancel(); }

  // Whether the first request of `queue` must wait. Starts a fetch for up to `window` requests.
  // `fetched` runs on any thread when finish() is due, and must not block or use this object. After
  // the fetch a request is sent with whatever grant there is: the OSS decides.
  bool mustWait(GrantTable& table, RequestList& queue, bool anyUnanswered, uint32_t window,
                const std::function<void()>& fetched);
  bool isFetching() const { return fetch_ != nullptr; }
  // Returns true if a fetch has ended, so that the queue can be sent.
  bool finish(RequestList& queue);
  // `fetched` is not running afterwards, and never will.
  void cancel();
  // Puts a request that the OSS has denied behind those that were denied before it.
  static void requeueDenied(RequestList& queue, Request* request);

 private:
  struct Fetch;
  std::shared_ptr<Fetch> fetch_;
};

}  // namespace trainfs::client
