#include "fuse_client/throttle/restore_waits.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

namespace trainfs::client {
namespace {

// The result also holds `earlier`. Null: that is null, or the limit is reached.
Places::Place countWait(Places::Place earlier, const RestoreWaits::Count& count, uint32_t limit) {
  if (!earlier) return nullptr;
  const bool fits = ++*count <= limit;
  const auto place = Places::onRelease([count, held = std::move(earlier)] { --*count; });
  return fits ? place : nullptr;
}

}  // namespace

RestoreWaits::Ring RestoreWaits::thisRing(uint32_t depth) {
  thread_local const auto kWaits = std::make_shared<std::atomic<uint32_t>>(0);
  return {kWaits, depth};
}

Places::Place RestoreWaits::admit(bool readsAhead, const Ring& ring) {
  if (*requests_ == 0) hasWarned_ = false;
  auto place = countWait(Places::onRelease([] {}), requests_, kRequestsMax);
  if (readsAhead) place = countWait(std::move(place), readAheads_, kReadAheadsMax);
  // Half of what reads and writes may take of a ring.
  if (ring.waits)
    place = countWait(std::move(place), ring.waits, std::max(1U, ring.depth * 5 / 16));
  if (!place && !readsAhead && !hasWarned_.exchange(true))
    spdlog::warn("{} requests are waiting for data from a bucket; rejecting further ones",
                 requests_->load());
  return place;
}

}  // namespace trainfs::client
