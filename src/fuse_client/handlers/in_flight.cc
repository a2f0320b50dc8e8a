#include "fuse_client/handlers/in_flight.h"

#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

// The stripe is set first: either leave() sees it, or the second check here sees the answer.
void InFlight::enter(Request& request) {
  if (request.answered()) return;
  request.stripe = Stripes<Shard>::indexOfThread();
  auto& shard = shards_.at(request.stripe);
  std::lock_guard lock(shard.mutex);
  if (request.answered()) return;  // it leaves after that, and may have done so
  shard.requests.add(request);
}

void InFlight::leave(Link& request) {
  const size_t stripe = request.stripe;
  if (stripe == kNoStripe) return;
  auto& shard = shards_.at(stripe);
  std::lock_guard lock(shard.mutex);
  if (request.inList.isLinked()) shard.requests.remove(request);
}

std::vector<std::weak_ptr<Request>> InFlight::all() {
  std::vector<std::weak_ptr<Request>> requests;
  shards_.forEach([&](Shard& shard) {
    std::lock_guard lock(shard.mutex);
    for (auto& link : shard.requests)
      requests.push_back(static_cast<Request&>(link).weak_from_this());
  });
  return requests;
}

}  // namespace trainfs::client
