#include "parity/coder.h"

#include <isa-l/erasure_code.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <cstdlib>
#include <numeric>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::parity {
namespace {

constexpr size_t kTableBytesPerCoefficient = 32;

// Row i gives fragment i from the data fragments.
std::vector<uint8_t> generatorOf(ParityCode code) {
  std::vector<uint8_t> matrix(size_t{code.fragments()} * code.data);
  gf_gen_cauchy1_matrix(matrix.data(), static_cast<int>(code.fragments()), code.data);
  return matrix;
}

std::vector<uint8_t> expandedTables(ParityCode code, std::span<const uint8_t> sources,
                                    std::span<const uint8_t> targets) {
  const size_t width = code.data;
  const auto generator = generatorOf(code);
  std::vector<uint8_t> chosen(width * width);
  for (size_t i = 0; i < width; ++i)
    std::copy_n(&generator.at(sources[i] * width), width, &chosen.at(i * width));
  std::vector<uint8_t> inverse(width * width);
  [[maybe_unused]] const int singular = gf_invert_matrix(chosen.data(), inverse.data(), code.data);
  assert(singular == 0);  // any different rows of a Cauchy generator are independent
  std::vector<uint8_t> coefficients(targets.size() * width);
  for (size_t target = 0; target < targets.size(); ++target)
    for (size_t source = 0; source < width; ++source)
      for (size_t i = 0; i < width; ++i)
        coefficients[(target * width) + source] ^=
            gf_mul(generator.at((targets[target] * width) + i), inverse[(i * width) + source]);
  std::vector<uint8_t> tables(coefficients.size() * kTableBytesPerCoefficient);
  ec_init_tables(code.data, static_cast<int>(targets.size()), coefficients.data(), tables.data());
  return tables;
}

// ISA-L takes pointers to mutable bytes, but changes neither the tables nor the sources.
// NOLINTBEGIN(cppcoreguidelines-pro-type-const-cast)
void applyTables(const std::vector<uint8_t>& tables, std::span<const std::byte* const> sources,
                 std::span<std::byte* const> targets, size_t bytes) {
  std::array<uint8_t*, kFragmentsMax> from{};
  std::array<uint8_t*, kFragmentsMax> to{};
  for (size_t i = 0; i < sources.size(); ++i)
    from.at(i) = reinterpret_cast<uint8_t*>(const_cast<std::byte*>(sources[i]));
  for (size_t i = 0; i < targets.size(); ++i) to.at(i) = reinterpret_cast<uint8_t*>(targets[i]);
  ec_encode_data(static_cast<int>(bytes), static_cast<int>(sources.size()),
                 static_cast<int>(targets.size()), const_cast<uint8_t*>(tables.data()), from.data(),
                 to.data());
}
// NOLINTEND(cppcoreguidelines-pro-type-const-cast)

// The vector code that ISA-L chooses for this CPU must give the parity of the stored format.
bool givesKnownAnswer() {
  constexpr size_t kBytes = 256;
  constexpr std::array<uint8_t, 4> kSources = {0, 1, 2, 3};
  constexpr std::array<uint8_t, 2> kTargets = {4, 5};
  constexpr uint64_t kExpected = 0x70f07c0a0e7b5c15;
  std::array<std::byte, 4 * kBytes> data{};
  for (size_t i = 0; i < data.size(); ++i) data.at(i) = static_cast<std::byte>(i % 251);
  std::array<std::byte, 2 * kBytes> parity{};
  const std::array<const std::byte*, 4> from = {data.data(), &data.at(kBytes), &data.at(2 * kBytes),
                                                &data.at(3 * kBytes)};
  const std::array<std::byte*, 2> to = {parity.data(), &parity.at(kBytes)};
  applyTables(expandedTables({.data = 4, .parity = 2}, kSources, kTargets), from, to, kBytes);
  return blockSum(parity.data(), parity.size()) == kExpected;
}

void requireWorkingLibrary() {
  static const bool kWorks = givesKnownAnswer();
  if (kWorks) return;
  spdlog::critical("ISA-L computes wrong parity on this machine; install another version of it");
  std::abort();
}

}  // namespace

Coder::Coder(ParityCode code, std::span<const uint8_t> sources, std::span<const uint8_t> targets)
    : sources_(sources.size()), targets_(targets.size()) {
  assert(code.isValid() && sources_ == code.data && targets_ >= 1 && targets_ <= kFragmentsMax);
  requireWorkingLibrary();
  tables_ = expandedTables(code, sources, targets);
}

Coder Coder::encoder(ParityCode code) {
  std::array<uint8_t, kFragmentsMax> numbers{};
  std::iota(numbers.begin(), numbers.end(), 0);
  const std::span<const uint8_t> all(numbers);
  return {code, all.first(code.data), all.subspan(code.data, code.parity)};
}

void Coder::run(std::span<const std::byte* const> sources, std::span<std::byte* const> targets,
                size_t bytes) const {
  assert(sources.size() == sources_ && targets.size() == targets_ && bytes <= kGiB);
  applyTables(tables_, sources, targets, bytes);
}

std::span<const std::byte> blockOfZeros() {
  static constexpr std::array<std::byte, kBlockBytes> kZeros{};
  return kZeros;
}

uint64_t contentChecksum(const std::byte* block) {
  static const uint64_t kOfZeros = blockSum(blockOfZeros().data(), kBlockBytes);
  const uint64_t checksum = blockSum(block, kBlockBytes);
  if (checksum == kOfZeros) return kNoDataChecksum;
  return checksum == kNoDataChecksum ? kOfZeros : checksum;
}

}  // namespace trainfs::parity
