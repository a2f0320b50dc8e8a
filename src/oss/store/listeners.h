// Callbacks that any thread may trigger while their owners come and go. Thread-safe.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <utility>

namespace trainfs::oss {

class Listeners {
 public:
  // `call` runs with the list locked, so it must be short. It does not run after remove().
  void add(const void* owner, std::function<void()> call) {
    const std::scoped_lock lock(mutex_);
    calls_[owner] = std::move(call);
  }
  void remove(const void* owner) {
    const std::scoped_lock lock(mutex_);
    calls_.erase(owner);
  }
  void notify() {
    const std::scoped_lock lock(mutex_);
    for (const auto& [owner, call] : calls_) call();
  }

 private:
  std::mutex mutex_;
  std::map<const void*, std::function<void()>> calls_;
};

}  // namespace trainfs::oss
