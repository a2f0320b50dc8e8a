// Decides how a degraded read gets one block of a data fragment. Pure.
#pragma once

#include <array>
#include <cstdint>

#include "trainfs/types.h"

namespace trainfs::client {

// What a read knows about a block or a table of one fragment. From best to worst.
enum class Supply : uint8_t {
  kPresent,
  kComing,    // some read is fetching it
  kReady,     // not tried yet
  kSuspect,   // likewise, but its member may not answer
  kDoubtful,  // a read of several blocks has failed, so this one may be good
  kDown,
  kBad,
};

// The blocks at one offset of all fragments.
struct BlockColumn {
  ParityCode code;
  uint32_t wanted = 0;
  std::array<Supply, kFragmentsMax> blocks{};
  std::array<Supply, kFragmentsMax> tables{};  // only the entries of parity fragments count
  uint32_t failedWith = 0;                     // present() when decoding last failed; 0: never

  uint32_t present() const;  // blocks and tables
};

struct BlockPlan {
  enum class Step : uint8_t {
    kCopy,
    kDecode,
    kFetch,  // and wait for what is coming
    kWaitForMembers,
    kFail,
  };
  Step step = Step::kFetch;
  uint32_t blocks = 0, tables = 0;  // to fetch: one bit for each fragment
};

BlockPlan planBlock(const BlockColumn& column);

}  // namespace trainfs::client
