// The arithmetic of erasure codes.
#include "parity/coder.h"

#include <algorithm>
#include <bit>
#include <catch2/catch_test_macros.hpp>
#include <numeric>
#include <vector>

#include "lib/cpp/seed.h"
#include "parity/block_recovery.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::coder_test {
namespace {

using Bytes = std::vector<std::byte>;
using Numbers = std::vector<uint8_t>;

std::vector<Bytes> compute(const parity::Coder& coder, const std::vector<Bytes>& fragments,
                           const Numbers& sources, size_t targets) {
  std::vector<const std::byte*> from(sources.size());
  std::ranges::transform(sources, from.begin(), [&](uint8_t i) { return fragments[i].data(); });
  std::vector<Bytes> results(targets, Bytes(fragments.front().size()));
  std::vector<std::byte*> to(targets);
  std::ranges::transform(results, to.begin(), [](Bytes& bytes) { return bytes.data(); });
  coder.run(from, to, fragments.front().size());
  return results;
}

std::vector<Bytes> withParity(ParityCode code, std::vector<Bytes> fragments) {
  Numbers data(code.data);
  std::iota(data.begin(), data.end(), 0);
  for (Bytes& each : compute(parity::Coder::encoder(code), fragments, data, code.parity))
    fragments.push_back(std::move(each));
  return fragments;
}

std::vector<Bytes> randomFragments(ParityCode code, size_t bytes, test::Random& random) {
  std::vector<Bytes> data(code.data, Bytes(bytes));
  for (Bytes& each : data)
    std::ranges::generate(each, [&] { return static_cast<std::byte>(random.between(0, 255)); });
  return withParity(code, std::move(data));
}

Numbers numbersIn(uint32_t bits) {
  Numbers numbers;
  for (uint8_t i = 0; bits >> i != 0; ++i)
    if ((bits >> i & 1) != 0) numbers.push_back(i);
  return numbers;
}

// One block of each fragment, as stored.
class StoredRow {
 public:
  StoredRow(ParityCode code, test::Random& random)
      : code_(code), right_(randomFragments(code, kBlockBytes, random)), recovery_(code) {
    for (size_t i = 0; i < code.data; ++i)
      checksums_.push_back(parity::contentChecksum(right_[i].data()));
  }

  // The arguments have a bit for each fragment. It fails the test if a wrong block is accepted.
  bool recovers(size_t fragment, uint32_t missing, uint32_t corrupt) {
    auto stored = right_;
    for (const uint8_t i : numbersIn(corrupt)) stored[i][size_t{i} * 100] ^= std::byte{1};
    std::vector<const std::byte*> have(code_.fragments());
    for (size_t i = 0; i < have.size(); ++i)
      if ((missing >> i & 1) == 0) have[i] = stored[i].data();
    Bytes result(kBlockBytes);
    std::vector<std::byte*> wanted(code_.fragments());
    wanted[fragment] = result.data();
    if (!recovery_.recover(have, checksums_, wanted)) return false;
    const bool isRight = result == right_[fragment];
    REQUIRE(isRight);
    return true;
  }

 private:
  ParityCode code_;
  std::vector<Bytes> right_;
  std::vector<uint64_t> checksums_;
  parity::BlockRecovery recovery_;
};

}  // namespace

TEST_CASE("the matrices of both codes never change") {
  const auto matrixOf = [](ParityCode code) {
    std::vector<Bytes> identity(code.data, Bytes(64));
    for (size_t i = 0; i < code.data; ++i) identity[i][i] = std::byte{1};
    const auto fragments = withParity(code, identity);
    std::vector<int> matrix;
    for (size_t row = code.data; row < code.fragments(); ++row)
      for (size_t i = 0; i < code.data; ++i) matrix.push_back(static_cast<int>(fragments[row][i]));
    return matrix;
  };
  CHECK(matrixOf({.data = 4, .parity = 2}) == std::vector{71, 167, 122, 186, 167, 71, 186, 122});
  CHECK(matrixOf({.data = 6, .parity = 3}) == std::vector{122, 186, 71, 167, 142, 244, 186, 122,
                                                          167, 71, 244, 142, 173, 157, 221, 152, 61,
                                                          170});
}

TEST_CASE("every loss pattern of both codes decodes, with the sources in every order") {
  SEEDED(random);
  for (const ParityCode code : kOfferedCodes) {
    const auto fragments = randomFragments(code, 97, random);
    const uint32_t all = (1U << code.fragments()) - 1;
    size_t wrong = 0;
    for (uint32_t kept = 0; kept <= all; ++kept) {
      if (std::popcount(kept) != code.data) continue;
      Numbers sources = numbersIn(kept);
      Numbers lost = numbersIn(all & ~kept);
      for (bool more = true; more; more = std::ranges::next_permutation(sources).found) {
        std::ranges::next_permutation(lost);
        const auto found = compute({code, sources, lost}, fragments, sources, lost.size());
        for (size_t i = 0; i < lost.size(); ++i) wrong += found[i] == fragments[lost[i]] ? 0 : 1;
      }
    }
    CHECK(wrong == 0);
  }
}

TEST_CASE("a block is recovered exactly if enough others are good") {
  SEEDED(random);
  const ParityCode code{.data = 4, .parity = 2};
  StoredRow row(code, random);
  for (size_t fragment = 0; fragment < code.fragments(); ++fragment) {
    for (uint32_t bad = 0; bad < 1U << code.fragments(); ++bad) {
      if ((bad >> fragment & 1) == 0) continue;
      const auto corrupt = static_cast<uint32_t>(bad & random.between(0, 63));
      CAPTURE(fragment, bad, corrupt);
      CHECK(row.recovers(fragment, bad & ~corrupt, corrupt) == (std::popcount(bad) <= code.parity));
    }
  }
}

TEST_CASE("only a block of zeros has the checksum of a hole") {
  Bytes block(kBlockBytes);
  CHECK(parity::contentChecksum(block.data()) == kNoDataChecksum);
  block.back() = std::byte{1};
  CHECK(parity::contentChecksum(block.data()) == blockSum(block.data(), block.size()));
}

}  // namespace trainfs::coder_test
