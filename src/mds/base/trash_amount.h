// What kept files take on a chain or on an OST. Plain data.
#pragma once

#include <algorithm>
#include <cstdint>

namespace trainfs::mds {

struct TrashAmount {
  uint64_t bytes = 0;
  uint64_t objects = 0;  // an estimate

  TrashAmount& operator+=(const TrashAmount& more) {
    bytes += more.bytes;
    objects += more.objects;
    return *this;
  }
  // Stops at 0.
  TrashAmount& operator-=(const TrashAmount& less) {
    bytes -= std::min(bytes, less.bytes);
    objects -= std::min(objects, less.objects);
    return *this;
  }
  friend bool operator==(const TrashAmount&, const TrashAmount&) = default;
};

}  // namespace trainfs::mds
