// Lets the data workers of one OSS hand requests to each other. Any thread.
// Design: docs/design/data-path.md, "Requests on any port".
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "oss/data/request.h"
#include "trainfs/base/mutex.h"

namespace trainfs::oss {

class DataWorker;

class WorkerGroup {
 public:
  explicit WorkerGroup(uint32_t workers) : members_(workers) {}

  void join(DataWorker& worker);
  // The worker gets no further request. It must still finish those that were posted to it.
  void leave(DataWorker& worker);

  // Runs an admitted request on the worker `owner`, and returns on the thread of `receiver`.
  // Meanwhile the receiver may change nothing in the request but its buffer's accounting. The reply
  // refers to no state of the owner. Its status is kRetry if the owner is starting or stopping.
  // The limits of the receiver's channels bound the requests that wait here.
  Task<Reply> forward(Reactor& receiver, uint32_t owner, Request& request);

 private:
  struct Member {
    Mutex mutex;
    DataWorker* worker GUARDED_BY(mutex) = nullptr;
  };

  // False: that worker is not in the group.
  bool post(uint32_t number, std::function<void(DataWorker&)> call);

  std::vector<Member> members_;
};

}  // namespace trainfs::oss
