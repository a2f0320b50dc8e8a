#include "mds/maintenance/fsck/object_lists.h"

#include <algorithm>

#include "mds/maintenance/fsck/check_limits.h"

namespace trainfs::mds {

void ObjectLists::request(uint32_t ost, rpc::OssControl::Client control, uint32_t place) {
  auto call = control.listRequest();
  call.setPlace(place);
  requests_.push_back(
      {ost, kj::mv(control), call.send().dropPipeline(), timer_.now() + kOstCheckTimeout});
}

kj::Promise<ObjectLists::Reply> ObjectLists::take() {
  Request oldest = kj::mv(requests_.front());
  requests_.pop_front();
  // The reply may have arrived long ago, while the check waited for something else.
  const auto deadline = std::max(oldest.deadline, timer_.now() + 100 * kj::MILLISECONDS);
  auto reply = co_await timer_.timeoutAt(deadline, kj::mv(oldest.reply));
  if (reply.getNext() != 0) request(oldest.ost, kj::mv(oldest.control), reply.getNext());
  co_return kj::mv(reply);
}

}  // namespace trainfs::mds
