#include "fuse_client/handlers/in_flight.h"

#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

void InFlight::enter(Request& request) {
  auto& shard = shardOf(request);
  std::lock_guard lock(shard.mutex);
  if (request.answered()) return;  // it leaves after that, and may have done so
  shard.requests.add(request);
}

void InFlight::leave(Link& request) {
  auto& shard = shardOf(request);
  std::lock_guard lock(shard.mutex);
  if (request.inList.isLinked()) shard.requests.remove(request);
}

std::vector<std::weak_ptr<Request>> InFlight::all() {
  std::vector<std::weak_ptr<Request>> requests;
  for (auto& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (auto& link : shard.requests)
      requests.push_back(static_cast<Request&>(link).weak_from_this());
  }
  return requests;
}

}  // namespace trainfs::client
