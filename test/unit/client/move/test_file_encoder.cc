#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <random>
#include <span>
#include <vector>

#include "client/move/file_encoder.h"
#include "parity/block_recovery.h"
#include "striping/encoding.h"
#include "striping/layout.h"
#include "unit/client/fakes/sparse_osts.h"

namespace trainfs::client::test {
namespace {

// A file with three stripes, and its encoded target.
struct EncodingFixture {
  static constexpr InodeId kFile{77};

  EncodingFixture(ParityCode code, uint64_t sizeBytes, uint32_t stripes, bool beginsOnMdt = false) {
    const uint64_t start = beginsOnMdt ? kMdtBytesMax : 0;
    if (beginsOnMdt)
      source.components.push_back(
          {.endBytes = start, .pattern = Pattern::kMdt, .stripeBytes = start});
    source.components.push_back({.startBytes = start,
                                 .stripeCount = 3,
                                 .chains = {{0}, {1}, {2}},
                                 .exists = {true, true, true}});
    target = striping::encodingTarget(source, code, sizeBytes, "");
    target.generation = 2;
    Component& encoded = target.components.back();
    encoded.stripeCount = stripes;
    for (uint32_t i = 0; i < stripes; ++i) encoded.chains.push_back(parityGroup(code, i + 1));
    encoded.exists.assign(stripes, false);
    REQUIRE(EncodingPlan::suits(target, sizeBytes));
    encoder.emplace(FileCopy::Parts{.data = osts, .pace = pace}, kFile, target);
  }

  void fill(FileRange range) {
    for (const auto& extent : striping::split(kFile, source, range).extents) {
      std::vector<uint64_t> words((extent.lengthBytes / sizeof(uint64_t)) + 1);
      for (uint64_t& word : words) word = random();
      osts.objects[extent.object].write(extent.objectOffsetBytes,
                                        std::as_bytes(std::span(words)).first(extent.lengthBytes));
    }
  }

  SparseObject& fragment(uint32_t stripe, uint32_t number) {
    const auto object = striping::objectsOf(kFile, target, false).at(stripe).object;
    return osts.objects.at(fragmentId(object, number));
  }

  // Whether the file's block at that offset comes out of the other fragments and a stored table.
  bool decodes(uint64_t offset) {
    const ParityCode code = target.code;
    std::vector<std::byte> expected(kBlockBytes);
    const FileRange range{offset, std::min(kBlockBytes, target.encodedBytes - offset)};
    const auto from = striping::split(kFile, source, range).extents.at(0);
    osts.objects[from.object].read(from.objectOffsetBytes,
                                   std::span(expected).first(range.lengthBytes));

    const auto to = striping::split(kFile, target, range).extents.at(0);
    const auto shape = FragmentShape::ofObject(code, to.encodedBytes);
    const auto place = shape.placeOf(to.objectOffsetBytes);
    std::vector<std::vector<std::byte>> blocks(code.fragments(),
                                               std::vector<std::byte>(kBlockBytes));
    std::vector<const std::byte*> have(code.fragments());
    std::vector<std::byte*> wanted(code.fragments());
    for (uint32_t i = 0; i < code.fragments(); ++i) {
      if (i == place.fragment) continue;
      fragment(to.object.stripe, i).read(place.offsetBytes, blocks[i]);
      have[i] = blocks[i].data();
    }
    wanted[place.fragment] = blocks[place.fragment].data();
    std::vector<uint64_t> table(code.data);
    fragment(to.object.stripe, code.fragments() - 1)
        .read(shape.tableOffset(place.offsetBytes / kBlockBytes),
              std::as_writable_bytes(std::span(table)));
    return parity::BlockRecovery(code).recover(have, table, wanted) &&
           blocks[place.fragment] == expected;
  }

  int encode() { return encoder->encode(source).errnoOrZero(); }
  int verify() { return encoder->verify(source).errnoOrZero(); }

  SparseOsts osts;
  Layout source{.generation = 1}, target;
  uint64_t allowedBytes = ~uint64_t{0};
  const MovePace pace = [this](uint64_t bytes, bool /*urgent*/) {
    if (bytes > allowedBytes) return false;
    allowedBytes -= bytes;
    return true;
  };
  std::mt19937_64 random{1};
  std::optional<FileEncoder> encoder;
};

}  // namespace

TEST_CASE("every block of an encoded file decodes, and no byte beyond its end is kept") {
  const auto code = GENERATE(ParityCode{4, 2}, ParityCode{6, 3});
  const bool beginsOnMdt = GENERATE(false, true);
  const uint64_t size = (17 * kMiB) + 12345;
  EncodingFixture file(code, size, 2, beginsOnMdt);
  file.fill({0, 5 * kMiB});
  file.fill({(6 * kMiB) + 100, size - (6 * kMiB)});
  REQUIRE(file.encode() == 0);
  REQUIRE(file.verify() == 0);
  CHECK(file.encoder->existing().size() == 2);
  for (uint64_t offset = beginsOnMdt ? kMdtBytesMax : 0; offset < size; offset += kBlockBytes)
    REQUIRE(file.decodes(offset));
}

TEST_CASE("the work and the space of an encoding follow the data of a sparse file") {
  const uint64_t size = 1024 * kGiB;
  EncodingFixture file({4, 2}, size, 16);
  for (const uint64_t offset : {uint64_t{0}, 300 * kGiB, size - kMiB}) file.fill({offset, kMiB});
  REQUIRE(file.encode() == 0);
  REQUIRE(file.verify() == 0);
  CHECK(file.encoder->bytesCopied() == 3 * kMiB);
  CHECK(file.osts.checksumsSent < 100'000);
  size_t blocks = 0;
  for (const auto& [id, object] : file.osts.objects)
    blocks += fragmentOf(id) ? object.blocks.size() : 0;
  CHECK(blocks <= (3 * 3 * kBlocksPerUnit) + (3 * 2) + (16 * 6));  // units, tables and ends
  CHECK(file.fragment(5, 0).sizeBytes == size / 16 / 4);
  CHECK(file.decodes(300 * kGiB));
  CHECK(file.decodes(size - kBlockBytes));
}

TEST_CASE("an encoding fails before its fragments count as sealed") {
  EncodingFixture file({4, 2}, 16 * kMiB, 1);
  file.fill({0, 16 * kMiB});
  SECTION("if an OST has restarted") {
    file.osts.beforeSync = [&] { ++file.osts.verifier; };
    CHECK(file.encode() == EAGAIN);
  }
  SECTION("if the group is not writable") {
    file.osts.syncError = EIO;
    CHECK(file.encode() == EAGAIN);
    CHECK(!file.encoder->problem().empty());
  }
  SECTION("if the source does not have its stored checksums") {
    file.osts.beforeRead = [&] { file.fill({9 * kMiB, 8}); };
    CHECK(file.encode() == kSourceDiffers);
  }
  SECTION("if it is cancelled") {
    file.allowedBytes = 5 * kMiB;
    CHECK(file.encode() == EINTR);
  }
}

TEST_CASE("the check of an encoding finds each kind of difference") {
  EncodingFixture file({4, 2}, 16 * kMiB, 1);
  file.fill({0, 16 * kMiB});
  REQUIRE(file.encode() == 0);
  SECTION("data") {
    file.fragment(0, 1).blocks.at(40).at(7) ^= std::byte{1};
  }
  SECTION("parity outside the sample") {
    file.fragment(0, 5).blocks.at(40).at(7) ^= std::byte{1};
  }
  SECTION("a table") {
    file.fragment(0, 4).blocks.at(64).at(7) ^= std::byte{1};
  }
  SECTION("a length") {
    file.fragment(0, 2).sizeBytes += kMiB;
  }
  SECTION("the source") {
    file.fill({9 * kMiB, 8});
  }
  CHECK(file.verify() == EAGAIN);
  CHECK(!file.encoder->problem().empty());
}

}  // namespace trainfs::client::test
