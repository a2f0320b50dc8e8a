// The free space that a series of moves needs. A file needs space for its new objects while the old
// ones still exist, and then returns the space of the old ones to the following files. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tfs/move/target_layout.h"

namespace trainfs::tfs {

struct FileExtent {
  uint64_t sizeBytes = 0, usedBytes = 0;
};

// The bytes that a move of the file copies.
uint64_t bytesToCopy(const Layout& layout, FileExtent file);

class SpaceNeed {
 public:
  // `change` and `status` must outlive this.
  SpaceNeed(const LayoutChange& change, const ClusterStatus& status)
      : change_(change), status_(status) {}

  // With a `code`, the file is encoded in the pools of `target`.
  void add(const Layout& present, const Layout& target, FileExtent file, ParityCode code = {});
  // Empty if the moves fit. Otherwise where space is missing, and how much.
  std::string shortage() const;
  // The least free space that any destination has left during the moves, if they run one by one.
  uint64_t spareBytes() const;

 private:
  // A set of OSTs that must take data.
  struct Destination {
    std::string pool;
    std::vector<uint32_t> osts = {};  // not empty: only these
    bool isNear = false;              // only those on the change's node or rack
    friend auto operator<=>(const Destination&, const Destination&) = default;
  };
  struct Balance {
    int64_t netBytes = 0, peakBytes = 0;
  };

  bool includes(const Destination& destination, const TargetStatus& ost) const;
  uint64_t availableIn(const Destination& destination) const;
  uint64_t bytesIn(const Destination& destination, const Layout& layout, FileExtent file) const;
  std::string describe(const Destination& destination) const;

  const LayoutChange& change_;
  const ClusterStatus& status_;
  std::map<Destination, Balance> balances_;  // a few for each pool
};

}  // namespace trainfs::tfs
