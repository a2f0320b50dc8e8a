#include "client/base/outstanding.h"

namespace trainfs::client {

void Outstanding::add() {
  std::lock_guard lock(mutex_);
  ++count_;
}

void Outstanding::settled() {
  std::vector<std::function<void()>> next;
  {
    std::lock_guard lock(mutex_);
    if (--count_ == 0) next.swap(waiting_);
  }
  for (auto& run : next) run();
}

}  // namespace trainfs::client
