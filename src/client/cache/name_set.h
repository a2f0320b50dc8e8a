// A set of names in little more memory than their bytes: a mount may have millions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace trainfs::client {

class NameSet {
 public:
  struct Entry {
    std::string name;
    uint32_t mark = 0;
  };

  // 1 to 255 bytes. If it is there already, it gets the mark.
  void put(std::string_view name, uint32_t mark);
  bool contains(std::string_view name) const;
  // The one that came last. Not of an empty set.
  std::string last() const { return std::string(nameBefore(static_cast<uint32_t>(bytes_.size()))); }
  Entry takeLast();
  size_t size() const { return size_; }

 private:
  static constexpr size_t kTailBytes = sizeof(uint32_t) + 1;
  std::string_view nameBefore(uint32_t end) const;
  // Where the name is among the slots, or would be.
  size_t slotOf(std::string_view name) const;
  void grow();
  void erase(size_t slot);

  std::string bytes_;            // of each entry its name, mark, and the length of the name
  std::vector<uint32_t> slots_;  // where an entry ends; 0: free. A power of 2, never full
  size_t size_ = 0;
};

}  // namespace trainfs::client
