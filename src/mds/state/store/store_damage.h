// Whether a store is known to be damaged. Any thread. docs/design/damaged-replicas.md.
#pragma once

#include <kj/debug.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>

#include "trainfs/base/mutex.h"

namespace trainfs::mds {

// A file of the MDT does not hold what was written to it.
class Corruption final : public kj::Exception {
 public:
  explicit Corruption(kj::Exception&& what) : kj::Exception(kj::mv(what)) {}
};

// As KJ_REQUIRE, but throws Corruption.
#define REQUIRE_INTACT(condition, ...) \
  ((condition) ? void() : throw ::trainfs::mds::Corruption(KJ_EXCEPTION(FAILED, __VA_ARGS__)))

class StoreDamage {
 public:
  // Before other threads use the store. `record` must not throw.
  void onStop(std::function<void()> record) { record_ = std::move(record); }
  void setReplicated(bool hasOthers) { copies_ = hasOthers ? Copies::kSeveral : Copies::kOne; }

  // Keeps and logs the first reason.
  void note(const std::string& reason);
  [[noreturn]] void fail(const std::string& reason);  // the same, and throws Corruption

  bool isFound() const { return isFound_; }
  // Other replicas have the data, so nothing may be read from this store or applied to it.
  bool stopsReplica() const { return isFound_ && copies_ == Copies::kSeveral; }
  std::string reason() const;

 private:
  enum class Copies : uint8_t { kUnknown, kOne, kSeveral };

  std::function<void()> record_ = [] {};
  std::atomic<Copies> copies_ = Copies::kUnknown;
  std::atomic<bool> isFound_ = false;
  mutable Mutex mutex_;
  std::string reason_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::mds
