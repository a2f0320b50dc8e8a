// Keeps a client from changing a file's objects by a layout that may have been replaced. One per
// inode, under its mutex.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

namespace trainfs::client {

class LayoutGuard {
  struct Admitted;

 public:
  // Held from the planning of a change until its result is recorded in the inode. It must not be
  // released under the inode's mutex.
  using Ticket = std::shared_ptr<const Admitted>;

  // Null: the MDS has to confirm the layout first.
  Ticket admit() {
    if (doubts_ != confirmed_) return nullptr;
    if (!admitted_) admitted_ = std::make_shared<Admitted>();
    return admitted_;
  }
  void doubt() { ++doubts_; }
  // Take this before the request for the layout, and pass it to confirm() after the reply.
  uint64_t doubts() const { return doubts_; }
  void confirm(uint64_t doubts) { confirmed_ = std::max(confirmed_, doubts); }

  // Admits nothing more. `drained` runs when the result and all earlier tickets have been released.
  Ticket pause(std::function<void()> drained) {
    doubt();
    auto former = std::exchange(admitted_, std::make_shared<Admitted>());
    if (!former) former = std::make_shared<Admitted>();
    former->drained = std::move(drained);
    former->next = admitted_;
    return former;
  }

  // Until then, writes may use the reserve of a full OST: the layout could not be extended.
  std::chrono::steady_clock::time_point extendAfter;

 private:
  struct Admitted {
    ~Admitted() {
      if (drained) drained();
    }
    std::function<void()> drained;
    std::shared_ptr<Admitted> next;  // a later pause waits for these changes too
  };

  uint64_t doubts_ = 0, confirmed_ = 0;
  std::shared_ptr<Admitted> admitted_;
};

}  // namespace trainfs::client
