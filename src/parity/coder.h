// Reed-Solomon arithmetic with ISA-L's Cauchy matrix (docs/formats/parity.md). No I/O.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::parity {

// Computes some fragments from others. It checks nothing: use BlockRecovery for stored data.
// Thread-safe.
class Coder {
 public:
  // `sources` are the numbers of code.data different fragments, in any order.
  Coder(ParityCode code, std::span<const uint8_t> sources, std::span<const uint8_t> targets);
  // All parity fragments from all data fragments.
  static Coder encoder(ParityCode code);

  // The buffers are in the order of the constructor's lists, and have `bytes` each; at most 1 GiB.
  void run(std::span<const std::byte* const> sources, std::span<std::byte* const> targets,
           size_t bytes) const;

 private:
  size_t sources_, targets_;
  std::vector<uint8_t> tables_;  // their layout depends on ISA-L's version and on the CPU
};

std::span<const std::byte> blockOfZeros();  // kBlockBytes

// What BulkOp::kChecksums returns for these kBlockBytes: kNoDataChecksum exactly if all are zero.
uint64_t contentChecksum(const std::byte* block);

}  // namespace trainfs::parity
