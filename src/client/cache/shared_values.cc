#include "client/cache/shared_values.h"

#include <cstdint>
#include <functional>

namespace trainfs::client {

template <typename T>
std::shared_ptr<const T> SharedValues::share(Slots<T>& slots, const T& value, size_t hash,
                                             size_t bytes) {
  constexpr size_t kOverheadBytes = 128;  // the control block and the allocator's headers
  bytes += sizeof(T) + kOverheadBytes;
  std::lock_guard lock(mutex_);
  slots.resize(kSlots);
  auto& slot = slots[hash % kSlots];
  if (auto known = slot.lock(); known && *known == value) return known;
  if (*bytes_ + bytes > bytesMax_) return nullptr;
  *bytes_ += bytes;
  std::shared_ptr<const T> copy(new T(value), [total = bytes_, bytes](const T* unused) {
    *total -= bytes;
    delete unused;
  });
  slot = copy;
  return copy;
}

std::shared_ptr<const std::string> SharedValues::share(const std::string& text) {
  return share(texts_, text, std::hash<std::string>{}(text), text.size());
}

std::shared_ptr<const Layout> SharedValues::share(const Layout& layout) {
  constexpr uint64_t kMultiplier = 0x9e3779b97f4a7c15;
  constexpr int kWeakBits = 32;
  uint64_t hash = layout.generation + layout.source.value;
  size_t bytes = layout.former.size() * sizeof(Component);
  auto mix = [&hash](uint64_t value) { hash = (hash + value + 1) * kMultiplier; };
  for (const auto& component : layout.components) {
    mix(component.endBytes);
    for (auto chain : component.chains) mix(chain.value);
    for (bool exists : component.exists) mix(exists ? 1 : 0);
    bytes += sizeof component + component.chains.size() * sizeof(ChainId) +
             component.ostList.size() * sizeof(uint32_t);
  }
  return share(layouts_, layout, hash >> kWeakBits, bytes);
}

}  // namespace trainfs::client
