// Turns the opens and read requests of one file into "reads" (docs/operators/tiers.md). An open is
// one read, because the page cache may serve it unseen. It also pays for the first pass over the
// file, and each further pass is another read. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

#include "tiering/heat.h"
#include "trainfs/types.h"

namespace trainfs::client {

class ReadCounter {
 public:
  // A seek takes a disk about as long as reading this much.
  static constexpr uint64_t kSeekBytes = kMiB;

  void open() {
    reads_ += 1;
    prepaid_ = std::min(prepaid_ + 1, kPrepaidMax);
  }

  void read(FileRange range, uint64_t fileBytes) {
    if (range.offsetBytes >= fileBytes || range.lengthBytes == 0) return;
    const uint64_t bytes = std::min(range.lengthBytes, fileBytes - range.offsetBytes);
    const bool sequential = continuesStream(range) || range.lengthBytes >= kSeekBytes;
    const uint64_t cost = sequential ? bytes : std::min(kSeekBytes, fileBytes);
    const double passes = static_cast<double>(cost) / static_cast<double>(fileBytes);
    (sequential ? sequential_ : random_) += passes;
    const double paid = std::min(passes, prepaid_);
    prepaid_ -= paid;
    reads_ += passes - paid;
    bytes_ += bytes;
  }

  bool isEmpty() const { return reads_ == 0 && bytes_ == 0; }

  // Returns what was counted since the last call.
  tiering::Reads take() {
    const double random = random_ == 0 ? 0 : reads_ * random_ / (random_ + sequential_);
    const tiering::Reads reads{std::max(reads_ - random, 0.0), random, static_cast<double>(bytes_)};
    reads_ = sequential_ = random_ = 0;
    bytes_ = 0;
    return reads;
  }

 private:
  static constexpr double kPrepaidMax = 64;

  // Read-ahead sends a stream's requests in parallel, so they arrive slightly out of order.
  bool continuesStream(FileRange range) {
    const uint64_t slack = 4 * range.lengthBytes;
    for (uint64_t& end : streamEnds_) {
      if (range.offsetBytes > end + slack || range.offsetBytes + slack < end) continue;
      end = std::max(end, range.endBytes());
      return true;
    }
    streamEnds_[nextStream_++ % streamEnds_.size()] = range.endBytes();
    return range.offsetBytes == 0;
  }

  double reads_ = 0, prepaid_ = 0;
  double sequential_ = 0, random_ = 0;  // passes, including those that were prepaid
  uint64_t bytes_ = 0;
  std::array<uint64_t, 8> streamEnds_{};
  uint8_t nextStream_ = 0;
};

}  // namespace trainfs::client
