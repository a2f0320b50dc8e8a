// Recovers lost blocks of an encoded object, and checks them against the checksums from encoding.
// No I/O. One thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "parity/coder.h"
#include "trainfs/types.h"

namespace trainfs::parity {

class BlockRecovery {
 public:
  explicit BlockRecovery(ParityCode code) : code_(code) {}

  // `have` and `wanted` have one entry for each fragment: its block at one offset, or null. Their
  // memory must not overlap. `checksums` are those of the data blocks, from a parity fragment.
  //
  // True: each wanted block is right. False: no choice of the blocks gives these checksums, and the
  // wanted memory has arbitrary contents. More blocks, or another fragment's table, may help.
  [[nodiscard]] bool recover(std::span<const std::byte* const> have,
                             std::span<const uint64_t> checksums,
                             std::span<std::byte* const> wanted);

 private:
  using Numbers = std::vector<uint8_t>;  // of fragments, ascending
  struct Blocks {
    std::span<const std::byte* const> have;
    std::span<const uint64_t> checksums;
    std::span<std::byte* const> wanted;
  };

  bool tryEachChoice(const Blocks& blocks);
  bool decodeWanted(const Blocks& blocks, const Numbers& sources);
  bool decodeAll(const Blocks& blocks, const Numbers& sources);
  void compute(std::span<const std::byte* const> have, const Numbers& sources,
               std::span<std::byte* const> wanted);

  const ParityCode code_;
  // Consecutive blocks mostly lack the same fragments.
  Numbers lastSources_, lastTargets_;
  std::optional<Coder> coder_;
  std::vector<std::byte> scratch_;  // at most one block for each data fragment
};

}  // namespace trainfs::parity
