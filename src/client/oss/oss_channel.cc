#include "client/oss/oss_channel.h"

#include <algorithm>
#include <random>
#include <utility>

#include "client/oss/data_worker.h"
#include "client/oss/oss_connection.h"
#include "client/oss/request_router.h"

namespace trainfs::client {

void Backoff::failed() {
  thread_local std::minstd_rand random{std::random_device{}()};
  std::chrono::microseconds half = std::chrono::microseconds(delay_) / 2;
  nextAttempt_ = std::chrono::steady_clock::now() + half + half * (random() % 1024) / 1024;
  delay_ = std::min(delay_ * 2, kMost);
}

OssChannel::OssChannel(RequestRouter& router, DataWorker& worker, Key key, OssTarget target)
    : router_(router),
      worker_(worker),
      key_(key),
      chainVersion_(target.chainVersion),
      target_(std::move(target)) {
  std::lock_guard lock(mutex_);  // the worker can find the channel once it is attached
  connection_ = router_.connectionTo(target_.address, worker_, key_);
  connection_->attach(*this);
}

bool OssChannel::submit(Request* request) {
  std::shared_ptr<OssConnection> connection;
  OssConnection::Enqueued enqueued;
  {
    std::lock_guard lock(mutex_);
    if (request->portCount != target_.portCount) return false;
    connection = connection_;
    enqueued = connection->enqueue(*this, request);
  }
  if (enqueued.sendable) connection->pump();
  if (enqueued.unwanted) worker_.withdraw();  // it was on its way here during the last withdrawal
  return enqueued.accepted;
}

void OssChannel::setTarget(OssTarget target) {
  std::lock_guard lock(mutex_);
  chainVersion_.store(target.chainVersion, std::memory_order_relaxed);
  bool samePort = target.address.host == target_.address.host &&
                  target.address.tcpPort == target_.address.tcpPort &&
                  target.portCount == target_.portCount;
  bool sameAddress = target.address == target_.address;
  target_ = std::move(target);
  if (samePort && sameAddress) return;
  connection_->release(*this, samePort ? Move::kWhenAnswered : Move::kAtOnce);
}

// The queue moves with the channel, so requests keep their order.
void OssChannel::relocate() {
  RequestList misrouted;
  {
    std::lock_guard lock(mutex_);
    misrouted = connection_->detach(*this, target_.portCount);
    connection_ = router_.connectionTo(target_.address, worker_, key_);
    connection_->attach(*this);
  }
  backoff_.reset();
  while (Request* request = misrouted.popFront()) router_.route(request);
}

}  // namespace trainfs::client
