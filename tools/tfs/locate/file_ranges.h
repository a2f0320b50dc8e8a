// Where the bytes of a file are, with one range for each component of its layout. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "admin/cluster/chains.h"

namespace trainfs::tfs {

struct LocatedStripe {
  uint32_t index = 0;
  uint64_t bytes = 0;
  std::vector<Copy> copies;  // only those that serve reads now
  // An encoded stripe has no copies: no node has enough of it to be worth reading there.
  ParityCode code = {};
  std::vector<Copy> fragments = {};  // only those that serve reads now
};

struct LocatedRange {
  enum class Kind : uint8_t { kOst, kMdt, kHole, kReleased };
  Kind kind = Kind::kOst;
  uint64_t startBytes = 0, endBytes = 0;
  // Byte x is in stripe (x - startBytes) / stripeBytes % stripeCount.
  uint64_t stripeBytes = 0;
  uint32_t stripeCount = 0;
  std::vector<LocatedStripe> stripes;  // without those that have no data
};

struct LocatedFile {
  std::string path;
  uint64_t sizeBytes = 0;
  std::vector<LocatedRange> ranges;  // from 0 to sizeBytes, without gaps

  // The size without the stripes and ranges that have no data.
  uint64_t storedBytes() const;
};

LocatedFile locateFile(std::string path, uint64_t sizeBytes, const Layout& layout,
                       const ClusterStatus& status);

std::string locatedText(const LocatedFile& file);
// One line, without its end.
std::string locatedJson(const LocatedFile& file);

}  // namespace trainfs::tfs
