#include "client/oss/connection/oss_channel.h"

#include <utility>

#include "client/oss/connection/oss_connection.h"
#include "client/oss/data_worker.h"
#include "client/oss/request_router.h"

namespace trainfs::client {

OssChannel::OssChannel(RequestRouter& router, DataWorker& worker, ChannelKey key, OssTarget target)
    : router_(router),
      worker_(worker),
      target_(std::move(target)),
      state_{.key = key, .relocate = [this] { relocate(); }} {
  const MutexLock lock(mutex_);  // the worker can find the channel once it is attached
  state_.chainVersion.store(target_.chainVersion, std::memory_order_relaxed);
  connection_ = router_.connectionTo(target_.address, worker_, key);
  connection_->mux().attach(state_);
}

bool OssChannel::submit(Request* request) {
  std::shared_ptr<OssConnection> connection;
  ChannelMux::Enqueued enqueued;
  {
    const MutexLock lock(mutex_);
    if (request->portCount != target_.portCount) return false;
    connection = connection_;
    enqueued = connection->mux().enqueue(state_, request);
  }
  if (enqueued.sendable) connection->mux().pump();
  if (enqueued.unwanted) worker_.withdraw();  // it was on its way here during the last withdrawal
  return enqueued.accepted;
}

void OssChannel::setTarget(OssTarget target) {
  const MutexLock lock(mutex_);
  state_.chainVersion.store(target.chainVersion, std::memory_order_relaxed);
  bool samePort = target.address.host == target_.address.host &&
                  target.address.tcpPort == target_.address.tcpPort &&
                  target.portCount == target_.portCount;
  bool sameAddress = target.address == target_.address;
  target_ = std::move(target);
  if (samePort && sameAddress) return;
  connection_->mux().release(state_, samePort ? ChannelMove::kWhenAnswered : ChannelMove::kAtOnce);
}

// The queue moves with the channel, so requests keep their order.
void OssChannel::relocate() {
  RequestList misrouted;
  {
    const MutexLock lock(mutex_);
    misrouted = connection_->mux().detach(state_, target_.portCount);
    connection_ = router_.connectionTo(target_.address, worker_, state_.key);
    connection_->mux().attach(state_);
  }
  state_.retry.backoff.reset();
  while (Request* request = misrouted.popFront()) router_.route(request);
}

}  // namespace trainfs::client
