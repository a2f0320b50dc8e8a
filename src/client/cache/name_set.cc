#include "client/cache/name_set.h"

#include <cstring>
#include <functional>
#include <utility>

namespace trainfs::client {

void NameSet::put(std::string_view name, uint32_t mark) {
  if ((size_ + 1) * 4 > slots_.size() * 3) grow();
  size_t slot = slotOf(name);
  if (slots_[slot] != 0) {
    std::memcpy(&bytes_[slots_[slot] - kTailBytes], &mark, sizeof mark);
    return;
  }
  bytes_.append(name);
  bytes_.append(reinterpret_cast<const char*>(&mark), sizeof mark);
  bytes_.push_back(static_cast<char>(name.size()));
  slots_[slot] = static_cast<uint32_t>(bytes_.size());
  ++size_;
}

bool NameSet::contains(std::string_view name) const {
  return !slots_.empty() && slots_[slotOf(name)] != 0;
}

NameSet::Entry NameSet::takeLast() {
  auto end = static_cast<uint32_t>(bytes_.size());
  Entry entry{.name = std::string(nameBefore(end))};
  std::memcpy(&entry.mark, &bytes_[end - kTailBytes], sizeof entry.mark);
  erase(slotOf(entry.name));
  bytes_.resize(end - kTailBytes - entry.name.size());
  --size_;
  return entry;
}

std::string_view NameSet::nameBefore(uint32_t end) const {
  size_t length = static_cast<uint8_t>(bytes_[end - 1]);
  return {&bytes_[end - kTailBytes - length], length};
}

size_t NameSet::slotOf(std::string_view name) const {
  size_t mask = slots_.size() - 1, slot = std::hash<std::string_view>{}(name)&mask;
  while (slots_[slot] != 0 && nameBefore(slots_[slot]) != name) slot = (slot + 1) & mask;
  return slot;
}

void NameSet::grow() {
  auto old = std::exchange(slots_, {});
  slots_.resize(old.empty() ? 4 : old.size() * 2);
  for (auto end : old)
    if (end != 0) slots_[slotOf(nameBefore(end))] = end;
}

// Those behind it move up, unless they are where they belong.
void NameSet::erase(size_t slot) {
  size_t mask = slots_.size() - 1;
  for (size_t next = (slot + 1) & mask; slots_[next] != 0; next = (next + 1) & mask) {
    size_t home = std::hash<std::string_view>{}(nameBefore(slots_[next]))&mask;
    if (((next - home) & mask) < ((next - slot) & mask)) continue;
    slots_[slot] = slots_[next];
    slot = next;
  }
  slots_[slot] = 0;
}

}  // namespace trainfs::client
