#include "parity/block_recovery.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cassert>
#include <utility>

namespace trainfs::parity {

bool BlockRecovery::recover(std::span<const std::byte* const> have,
                            std::span<const uint64_t> checksums,
                            std::span<std::byte* const> wanted) {
  assert(have.size() == code_.fragments() && wanted.size() == have.size());
  assert(checksums.size() == code_.data);
  const Blocks blocks{.have = have, .checksums = checksums, .wanted = wanted};
  Numbers sources;
  for (size_t i = 0; i < have.size() && sources.size() < code_.data; ++i)
    if (have[i] != nullptr) sources.push_back(static_cast<uint8_t>(i));
  if (sources.size() < code_.data) return false;
  // Parity has no checksum from encoding, so it needs every data block checked.
  const bool wantsParity = std::ranges::any_of(wanted.subspan(code_.data),
                                               [](const std::byte* to) { return to != nullptr; });
  return (!wantsParity && decodeWanted(blocks, sources)) || tryEachChoice(blocks);
}

// The checksums tell which data blocks are good. For parity blocks only the result does.
bool BlockRecovery::tryEachChoice(const Blocks& blocks) {
  Numbers good;
  for (uint8_t i = 0; i < code_.data; ++i)
    if (blocks.have[i] != nullptr && contentChecksum(blocks.have[i]) == blocks.checksums[i])
      good.push_back(i);
  for (uint32_t choice = 0; choice < 1U << code_.parity; ++choice) {
    if (good.size() + std::popcount(choice) != code_.data) continue;
    Numbers sources = good;
    for (uint32_t i = 0; i < code_.parity; ++i)
      if ((choice >> i & 1) != 0 && blocks.have[code_.data + i] != nullptr)
        sources.push_back(static_cast<uint8_t>(code_.data + i));
    if (sources.size() == code_.data && decodeAll(blocks, sources)) return true;
  }
  return false;
}

bool BlockRecovery::decodeWanted(const Blocks& blocks, const Numbers& sources) {
  compute(blocks.have, sources, blocks.wanted);
  for (size_t i = 0; i < code_.data; ++i)
    if (blocks.wanted[i] != nullptr && contentChecksum(blocks.wanted[i]) != blocks.checksums[i])
      return false;
  return true;
}

// The data blocks among `sources` are known to be good.
bool BlockRecovery::decodeAll(const Blocks& blocks, const Numbers& sources) {
  std::array<std::byte*, kFragmentsMax> targets{};
  std::ranges::copy(blocks.wanted, targets.begin());
  Numbers decoded;
  for (uint8_t i = 0; i < code_.data; ++i)
    if (!std::ranges::binary_search(sources, i)) decoded.push_back(i);
  scratch_.resize(std::max(scratch_.size(), decoded.size() * kBlockBytes));
  for (size_t i = 0; i < decoded.size(); ++i)
    if (targets.at(decoded[i]) == nullptr) targets.at(decoded[i]) = &scratch_.at(i * kBlockBytes);
  compute(blocks.have, sources, std::span(targets).first(code_.fragments()));
  return std::ranges::all_of(
      decoded, [&](uint8_t i) { return contentChecksum(targets.at(i)) == blocks.checksums[i]; });
}

void BlockRecovery::compute(std::span<const std::byte* const> have, const Numbers& sources,
                            std::span<std::byte* const> wanted) {
  Numbers targets;
  std::array<std::byte*, kFragmentsMax> to{};
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (wanted[i] == nullptr) continue;
    to.at(targets.size()) = wanted[i];
    targets.push_back(static_cast<uint8_t>(i));
  }
  if (targets.empty()) return;
  if (!coder_ || sources != lastSources_ || targets != lastTargets_) {
    coder_.emplace(code_, sources, targets);
    lastSources_ = sources;
    lastTargets_ = std::move(targets);
  }
  std::array<const std::byte*, kFragmentsMax> from{};
  for (size_t i = 0; i < sources.size(); ++i) from.at(i) = have[sources[i]];
  coder_->run(std::span(from).first(sources.size()), std::span(to).first(lastTargets_.size()),
              kBlockBytes);
}

}  // namespace trainfs::parity
