// The speed of encoding and of checked decoding on one core, beside ISA-L alone. Each step is one
// row of fragments, and includes the checksums that trainfs computes for it.
#include <benchmark/benchmark.h>
#include <isa-l/erasure_code.h>

#include <cstddef>
#include <cstdint>
#include <vector>

#include "parity/block_recovery.h"
#include "parity/coder.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs {
namespace {

constexpr size_t kBlocksPerUnit = kParityUnitBytes / kBlockBytes;

class Row {
 public:
  explicit Row(const benchmark::State& state)
      : code_{.data = static_cast<uint8_t>(state.range(0)),
              .parity = static_cast<uint8_t>(state.range(1))},
        bytes_((code_.fragments() + code_.parity) * kParityUnitBytes),
        checksums_(kBlocksPerUnit * code_.data) {
    for (size_t i = 0; i < bytes_.size(); ++i) bytes_[i] = static_cast<std::byte>(i % 251);
  }

  ParityCode code() const { return code_; }
  // Spare units follow those of the fragments.
  template <typename Byte>
  std::vector<Byte*> blocks(size_t firstUnit, size_t units, size_t block) {
    std::vector<Byte*> result(units);
    for (size_t i = 0; i < units; ++i)
      result[i] = reinterpret_cast<Byte*>(
          &bytes_[((firstUnit + i) * kParityUnitBytes) + (block * kBlockBytes)]);
    return result;
  }
  std::span<uint64_t> checksums(size_t block) {
    return std::span(checksums_).subspan(block * code_.data, code_.data);
  }

  void encode(const parity::Coder& encoder) {
    for (size_t block = 0; block < kBlocksPerUnit; ++block) {
      const auto data = blocks<const std::byte>(0, code_.data, block);
      encoder.run(data, blocks<std::byte>(code_.data, code_.parity, block), kBlockBytes);
      for (size_t i = 0; i < data.size(); ++i)
        checksums(block)[i] = parity::contentChecksum(data[i]);
    }
  }
  void report(benchmark::State& state) const {
    state.SetBytesProcessed(state.iterations() * code_.data * int64_t{kParityUnitBytes});
  }

 private:
  ParityCode code_;
  std::vector<std::byte> bytes_;
  std::vector<uint64_t> checksums_;
};

// Decoding M fragments is the same call with other coefficients.
void isalAlone(benchmark::State& state) {
  Row row(state);
  const auto [data, parity] = row.code();
  std::vector<uint8_t> matrix(size_t{row.code().fragments()} * data);
  gf_gen_cauchy1_matrix(matrix.data(), data + parity, data);
  std::vector<uint8_t> tables(size_t{32} * data * parity);
  ec_init_tables(data, parity, &matrix[size_t{data} * data], tables.data());
  auto from = row.blocks<uint8_t>(0, data, 0);
  auto to = row.blocks<uint8_t>(data, parity, 0);
  while (state.KeepRunning())
    ec_encode_data(kParityUnitBytes, data, parity, tables.data(), from.data(), to.data());
  row.report(state);
}

void encodeRow(benchmark::State& state) {
  Row row(state);
  const auto encoder = parity::Coder::encoder(row.code());
  while (state.KeepRunning()) row.encode(encoder);
  row.report(state);
}

// The first M data fragments are lost.
void decodeRow(benchmark::State& state) {
  Row row(state);
  const ParityCode code = row.code();
  row.encode(parity::Coder::encoder(code));
  parity::BlockRecovery recovery(code);
  while (state.KeepRunning()) {
    for (size_t block = 0; block < kBlocksPerUnit; ++block) {
      auto have = row.blocks<const std::byte>(0, code.fragments(), block);
      std::fill_n(have.begin(), code.parity, nullptr);
      auto wanted = row.blocks<std::byte>(code.fragments(), code.parity, block);
      wanted.resize(code.fragments());
      if (!recovery.recover(have, row.checksums(block), wanted)) state.SkipWithError("mismatch");
    }
  }
  row.report(state);
}

BENCHMARK(isalAlone)->Args({4, 2})->Args({6, 3});
BENCHMARK(encodeRow)->Args({4, 2})->Args({6, 3});
BENCHMARK(decodeRow)->Args({4, 2})->Args({6, 3});

}  // namespace
}  // namespace trainfs

BENCHMARK_MAIN();
