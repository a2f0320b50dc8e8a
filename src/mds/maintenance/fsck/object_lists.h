// Lists the objects of many OSTs at once, and hands the parts out one at a time. Each OST has at
// most one request in flight. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <deque>

#include "oss.capnp.h"

namespace trainfs::mds {

class ObjectLists {
 public:
  // A part has about 100 kB.
  static constexpr size_t kOstsMax = 256;

  using Reply = capnp::Response<rpc::OssControl::ListResults>;
  explicit ObjectLists(kj::Timer& timer) : timer_(timer) {}

  bool isEmpty() const { return requests_.empty(); }
  bool isFull() const { return requests_.size() >= kOstsMax; }
  void add(uint32_t ost, rpc::OssControl::Client control) { request(ost, kj::mv(control), 0); }

  // The OST whose part take() returns next. These two need a list that is not empty.
  uint32_t nextOst() const { return requests_.front().ost; }
  // Also requests the OST's next part. If it throws, the list of that OST is incomplete, and ends.
  kj::Promise<Reply> take();

 private:
  struct Request {
    uint32_t ost = 0;
    rpc::OssControl::Client control;
    kj::Promise<Reply> reply;
    kj::TimePoint deadline;
  };
  void request(uint32_t ost, rpc::OssControl::Client control, uint32_t place);

  kj::Timer& timer_;
  std::deque<Request> requests_;  // the oldest first
};

}  // namespace trainfs::mds
