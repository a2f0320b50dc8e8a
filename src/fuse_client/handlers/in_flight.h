// The requests that are with servers at present, so that those whose callers are being killed can
// be found. Any thread. Each stripe of threads has its own list, and a request that its handler has
// answered takes no lock.
#pragma once

#include <kj/list.h>

#include <atomic>
#include <cstddef>
#include <memory>
#include <mutex>
#include <vector>

#include "client/base/striped_mutex.h"

namespace trainfs::client {

class Request;

class InFlight {
 public:
  static constexpr size_t kNoStripe = -1;
  // What a request inherits: its place in a list.
  struct Link {
    kj::ListLink<Link> inList;
    std::atomic<size_t> stripe{kNoStripe};
  };

  // Unless it is answered already. From then on another thread may answer it at any moment.
  void enter(Request& request);
  void leave(Link& request);
  std::vector<std::weak_ptr<Request>> all();

 private:
  struct Shard {
    std::mutex mutex;
    kj::List<Link, &Link::inList> requests;
  };
  Stripes<Shard> shards_;
};

}  // namespace trainfs::client
