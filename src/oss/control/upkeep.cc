#include "oss/control/upkeep.h"

#include <algorithm>
#include <utility>

#include "oss/disk/set_aside.h"

namespace trainfs::oss {

void Upkeep::step() {
  using namespace std::chrono;
  // These are random reads, of which a hard disk manages few.
  constexpr size_t kIndexBytesPerSecond = 32 * kKiB;
  if (ost_.disk.failed) return;
  const auto now = steady_clock::now();
  if (now >= nextIndexStep_) {
    nextKey_ = ost_.index->scrub(nextKey_, kIndexBytesPerSecond).value_or("");
    nextIndexStep_ = now + (nextKey_.empty() ? days(1) : seconds(1));
  }
  if (now >= nextExpiry_) {
    nextExpiry_ = now + hours(1);
    // A clock that is ahead for less than an hour deletes nothing early.
    const auto time = floor<seconds>(system_clock::now());
    expireSetAside(ost_.directory, std::min(time, std::exchange(lastExpiry_, time)));
  }
}

}  // namespace trainfs::oss
