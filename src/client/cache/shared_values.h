// The layouts, ACLs and symlink targets of cached inodes. The files of a dataset have few distinct
// ones, so equal values share their memory. Thread-safe.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::client {

class SharedValues {
 public:
  static constexpr size_t kBytesMax = 256 * kMiB;

  explicit SharedValues(size_t bytesMax = kBytesMax) : bytesMax_(bytesMax) {}

  // Return an equal value, or null if the values in use already take `bytesMax`.
  std::shared_ptr<const std::string> share(const std::string& text);
  std::shared_ptr<const Layout> share(const Layout& layout);

 private:
  // The latest value for each hash. A collision only costs another copy.
  static constexpr size_t kSlots = 16 * 1024;
  template <typename T>
  using Slots = std::vector<std::weak_ptr<const T>>;

  template <typename T>
  std::shared_ptr<const T> share(Slots<T>& slots, const T& value, size_t hash, size_t bytes);

  const size_t bytesMax_;
  // The values may outlive this object.
  const std::shared_ptr<std::atomic<size_t>> bytes_ = std::make_shared<std::atomic<size_t>>(0);
  std::mutex mutex_;
  Slots<std::string> texts_;
  Slots<Layout> layouts_;
};

}  // namespace trainfs::client
