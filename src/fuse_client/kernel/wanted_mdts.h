// Which MDT a caller wants for the directory that he is about to make: mkdir(2) has no place for
// it, and checks his permissions. Any thread.
#pragma once

#include <deque>
#include <mutex>

#include "trainfs/types.h"

namespace trainfs::client {

class WantedMdts {
 public:
  void want(int caller, InodeId parent, uint16_t mdt);
  // Once; `otherwise` if he has not said anything.
  uint16_t take(int caller, InodeId parent, uint16_t otherwise);

 private:
  static constexpr size_t kWantedMax = 1024;  // the oldest are forgotten
  struct Wanted {
    int caller;
    InodeId parent;
    uint16_t mdt;
  };
  std::mutex mutex_;
  std::deque<Wanted> wanted_;
};

}  // namespace trainfs::client
