// The slow background work on an OST besides the scrub of its data: verifying the pages of its
// index, and deleting objects that were set aside. Belongs to the scrubber's thread.
#pragma once

#include <chrono>
#include <string>

#include "oss/store/ost.h"

namespace trainfs::oss {

class Upkeep {
 public:
  explicit Upkeep(Ost& ost) : ost_(ost) {}

  // Does what is due. Call it at least once a second.
  void step();

 private:
  Ost& ost_;
  std::chrono::steady_clock::time_point nextIndexStep_, nextExpiry_;
  std::string nextKey_;
  std::chrono::sys_seconds lastExpiry_;
};

}  // namespace trainfs::oss
