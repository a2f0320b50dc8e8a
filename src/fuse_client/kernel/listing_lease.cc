#include "fuse_client/kernel/listing_lease.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <utility>

#include "client/base/realtime.h"
#include "client/cache/attribute_view.h"
#include "client/client.h"

namespace trainfs::client {

ListingLease::~ListingLease() {
  if (lease_) leases_.cancel(lease_);
}

// The check follows the grant: either it sees a recall, or the recall sees the lease.
std::optional<ListingLease::Duration> ListingLease::add(EntryName entry, InodeId inode) {
  if (!std::exchange(tried_, true) && leases_.isOn()) acquire(entry);
  if (!lease_) return std::nullopt;
  const auto cached = client_.inodes().entries().find(entry);
  if (!cached || cached->target.inode != inode || cached->target.foreign) return std::nullopt;
  listed_.push_back(NameLeases::keyOf(entry.name));
  return duration_;
}

void ListingLease::delivered() {
  if (!listed_.empty()) leases_.delivered(std::exchange(lease_, nullptr), std::move(listed_));
}

void ListingLease::acquire(EntryName entry) {
  auto quiet = quietByCtime(client_, leases_, entry.directory);
  if (const auto cached = client_.inodes().entries().find(entry))
    quiet = std::max(quiet, NameLeases::Clock::now() - cached->quietSince);
  duration_ = NameLeases::durationAfter(quiet, NameLeases::kShortDurationMax);
  if (duration_ == Duration::zero()) return;
  lease_ = leases_.grantListing(entry.directory, handle_, caller_, duration_);
  if (lease_ &&
      (client_.abandonedChanges().anyMetadata() || !client_.coherence().mayCacheFor(duration_)))
    leases_.cancel(std::exchange(lease_, nullptr));
}

// This compares the clocks of two machines. A difference affects only the length of the lease.
NameLeases::Clock::duration quietByCtime(Client& client, const NameLeases& leases,
                                         InodeId directory) {
  constexpr int64_t kSecondsMax = 3600;  // prevents an overflow
  const auto inode = client.inodes().find(directory);
  if (!inode) return {};
  const auto sinceRecall = leases.sinceRecall(directory);
  const Time now = realtime();
  const auto cached = AttributeView(*inode).ifCached();
  if (!cached) return {};
  const Time changed = cached->ctime;
  const int64_t seconds = std::clamp(changed.seconds, now.seconds - kSecondsMax, now.seconds + 1);
  const auto sinceChange = std::chrono::seconds(now.seconds - seconds) +
                           std::chrono::nanoseconds(int64_t{now.nanoseconds} - changed.nanoseconds);
  return std::min(sinceChange, sinceRecall);
}

}  // namespace trainfs::client
