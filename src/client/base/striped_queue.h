// Collects items from many threads for a consumer that takes them all at once. Each thread locks
// only its own stripe. Items of one thread stay in order. Thread-safe.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <utility>
#include <vector>

#include "client/base/striped_mutex.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

template <typename T>
class StripedQueue {
 public:
  // Returns how many items the thread's stripe has now. The caller must limit that number.
  size_t push(T item) {
    const size_t index = Stripes<Stripe>::indexOfThread();
    Stripe& stripe = stripes_.at(index);
    const MutexLock lock(stripe.mutex);
    if (stripe.items.empty()) used_ |= uint64_t{1} << index;
    stripe.items.push_back(std::move(item));
    return stripe.items.size();
  }

  bool isEmpty() const { return used_ == 0; }

  std::vector<T> takeAll() {
    std::vector<T> all;
    const uint64_t used = isEmpty() ? 0 : used_.exchange(0);
    for (size_t index = 0; used >> index != 0; ++index) {
      if ((used >> index & 1) == 0) continue;
      Stripe& stripe = stripes_.at(index);
      const MutexLock lock(stripe.mutex);
      std::ranges::move(stripe.items, std::back_inserter(all));
      stripe.items.clear();
    }
    return all;
  }

 private:
  struct Stripe {
    Mutex mutex;  // no other lock is taken under it
    std::vector<T> items GUARDED_BY(mutex);
  };
  static_assert(Stripes<Stripe>::kCount < 64);

  std::atomic<uint64_t> used_{0};  // a bit for each stripe that may have items
  Stripes<Stripe> stripes_;
};

}  // namespace trainfs::client
