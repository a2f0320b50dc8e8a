// Reads and queries of whole encoded objects, against fragments in memory.
#include <algorithm>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <random>
#include <thread>
#include <utility>
#include <vector>

#include "client/oss/parity/encoded_objects.h"
#include "unit/client/fakes/fake_fragments.h"

namespace trainfs::client {

namespace {

constexpr int kStillWaiting = -1;

// Random bytes, with a hole from 1 MiB + 128 KiB to 3 MiB.
std::vector<std::byte> encodedContents(uint64_t bytes) {
  std::mt19937_64 random(bytes);
  std::vector<uint64_t> words((bytes / sizeof(uint64_t)) + 1);
  std::ranges::generate(words, random);
  std::vector<std::byte> contents(bytes);
  std::memcpy(contents.data(), words.data(), bytes);
  std::fill(&contents.at(kMiB + (128 * kKiB)), &contents.at(3 * kMiB), std::byte{0});
  return contents;
}

struct EncodedFixture {
  struct Read {
    std::vector<std::byte> data;
    uint64_t offset = 0;
    int error = kStillWaiting;
  };

  explicit EncodedFixture(uint64_t bytes = (9 * kMiB) + 70'001, DataClientOptions options = {})
      : contents(encodedContents(bytes)), fake(contents), objects(fake, counted(options)) {}

  DataClientOptions counted(DataClientOptions options) {
    options.statistics = statistics.get();
    return options;
  }
  ObjectExtent extent(uint64_t offset, uint64_t bytes) const {
    return {.chain = parityGroup(FakeFragments::kCode, 1),
            .objectOffsetBytes = offset,
            .lengthBytes = bytes,
            .encodedBytes = contents.size()};
  }
  std::shared_ptr<Read> start(uint64_t offset, uint64_t bytes, Unwanted unwanted = {}) {
    auto read = std::make_shared<Read>(
        Read{.data = std::vector<std::byte>(bytes, std::byte{0xaa}), .offset = offset});
    objects.read(
        {{.extent = extent(offset, bytes), .data = read->data}},
        [read](Status status) { read->error = status.errnoOrZero(); }, std::move(unwanted));
    return read;
  }
  // EILSEQ: it has succeeded with wrong bytes.
  int outcome(const Read& read) const {
    if (read.error != 0) return read.error;
    std::vector<std::byte> expected(read.data.size());
    if (read.offset < contents.size())
      std::memcpy(expected.data(), &contents[read.offset],
                  std::min(expected.size(), contents.size() - read.offset));
    return std::memcmp(expected.data(), read.data.data(), expected.size()) == 0 ? 0 : EILSEQ;
  }
  int read(uint64_t offset, uint64_t bytes) {
    const auto started = start(offset, bytes);
    fake.settle();
    return outcome(*started);
  }
  uint64_t seek(uint64_t offset, Sought sought) {
    uint64_t found = 1;
    objects.seek({{.extent = extent(offset, 0)}}, sought,
                 [&](Result<std::vector<uint64_t>> result) { found = result->at(0); });
    fake.settle();
    return found;
  }
  Result<std::vector<std::vector<uint64_t>>> checksums(uint64_t offset, uint64_t bytes) {
    Result<std::vector<std::vector<uint64_t>>> found = Errno(EINPROGRESS);
    objects.checksums({{.extent = extent(offset, bytes)}},
                      [&](auto result) { found = std::move(result); }, {});
    fake.settle();
    return found;
  }

  const std::unique_ptr<Statistics> statistics = std::make_unique<Statistics>();
  const std::vector<std::byte> contents;
  FakeFragments fake;
  EncodedObjects objects;
};

}  // namespace

TEST_CASE("a healthy encoded read is one request into the caller's memory", "[parity]") {
  EncodedFixture fixture;
  const auto read = fixture.start((4 * kMiB) + 5, 300'000);
  fixture.fake.settle();
  CHECK(fixture.outcome(*read) == 0);
  CHECK(fixture.fake.requests == 1);
  CHECK(fixture.fake.fetchedBytes == 300'000);
  CHECK(fixture.fake.lastTarget == read->data.data());
}

TEST_CASE("every loss of up to two fragments gives the right bytes and checksums", "[parity]") {
  const uint32_t first = GENERATE(0U, 1U, 2U, 3U, 4U, 5U);
  const uint32_t second = GENERATE(0U, 1U, 2U, 3U, 4U, 5U);
  CAPTURE(first, second);
  EncodedFixture fixture;
  const uint64_t size = fixture.contents.size();
  fixture.fake.members.at(second).bytes.resize(second % 2 == 0 ? 0 : kBlockBytes);
  if (first % 2 == 0)
    fixture.fake.state.at(first) = FragmentState::kDown;
  else
    fixture.fake.members.at(first).isSilent = true;

  for (const uint64_t border : {uint64_t{kBlockBytes}, uint64_t{kMiB}, uint64_t{4 * kMiB}, size}) {
    CHECK(fixture.read(border - 1, 2) == 0);
    CHECK(fixture.read(border, kBlockBytes + 1) == 0);
  }
  CHECK(fixture.read(0, size + kMiB) == 0);

  std::vector<std::byte> padded = fixture.contents;
  padded.resize(13 * kMiB);
  std::vector<uint64_t> expected;
  for (uint64_t offset = kBlockBytes; offset < padded.size(); offset += kBlockBytes)
    expected.push_back(parity::contentChecksum(&padded[offset]));
  const auto checksums = fixture.checksums(kBlockBytes, padded.size() - kBlockBytes);
  REQUIRE(checksums.errnoOrZero() == 0);
  CHECK(checksums->at(0) == expected);

  CHECK(fixture.seek(7, Sought::kData) == 7);
  CHECK(fixture.seek(7, Sought::kHole) == kMiB + (128 * kKiB));
  CHECK(fixture.seek(2 * kMiB, Sought::kData) == 3 * kMiB);
  CHECK(fixture.seek(3 * kMiB, Sought::kHole) == size);
  CHECK(fixture.seek(size, Sought::kData) == kFileBytesMax);
}

TEST_CASE("damage to fragments is judged by block", "[parity]") {
  EncodedFixture fixture;
  for (uint32_t i = 0; i < 6; ++i) fixture.fake.members.at(i).badBlocks = {i, 9};
  CHECK(fixture.read(0, 9 * kBlockBytes) == 0);
  CHECK(fixture.read(9 * kBlockBytes, 1) == EIO);
  for (auto& member : fixture.fake.members) member.badBlocks.erase(9);
  CHECK(fixture.read(0, 4 * kMiB) == 0);
}

TEST_CASE("a valid but wrong fragment never gives wrong decoded bytes", "[parity]") {
  EncodedFixture fixture;
  auto& members = fixture.fake.members;
  fixture.fake.state[0] = FragmentState::kLost;
  SECTION("a data fragment") {
    members[1].bytes = members[3].bytes;
    CHECK(fixture.read(4 * kMiB, kMiB) == 0);
  }
  SECTION("a parity fragment with its table") {
    std::ranges::fill(members[4].bytes, std::byte{1});
    CHECK(fixture.read(4 * kMiB, kMiB) == 0);
  }
  SECTION("two of them") {
    members[1].bytes = members[2].bytes = members[3].bytes;
    CHECK(fixture.read(4 * kMiB, kMiB) == EIO);
  }
}

TEST_CASE("with three fragments gone, a read waits only if a member may return", "[parity]") {
  EncodedFixture fixture;
  fixture.fake.state[0] = fixture.fake.state[1] = FragmentState::kLost;
  fixture.fake.state[4] = FragmentState::kDown;
  const auto unwanted = std::make_shared<std::atomic<bool>>(false);
  const auto read = fixture.start(0, kMiB, unwanted);
  fixture.fake.tick();
  fixture.fake.tick();
  REQUIRE(read->error == kStillWaiting);
  CHECK(fixture.read(3 * kMiB, kMiB) == 0);

  int expected = 0;
  SECTION("it returns") {
    fixture.fake.state[4] = FragmentState::kReady;
  }
  SECTION("it is lost") {
    fixture.fake.state[4] = FragmentState::kLost;
    expected = EIO;
  }
  SECTION("the read is withdrawn") {
    *unwanted = true;
    expected = EINTR;
  }
  fixture.fake.tick();
  CHECK(fixture.outcome(*read) == expected);
}

TEST_CASE("an extent without the length of its object is refused", "[parity]") {
  EncodedFixture fixture;
  ObjectExtent extent = fixture.extent(0, kBlockBytes);
  extent.encodedBytes = 0;
  std::vector<std::byte> data(kBlockBytes);
  std::vector<int> errors;
  const auto note = [&](const auto& result) { errors.push_back(result.errnoOrZero()); };
  fixture.objects.read({{.extent = extent, .data = data}}, note, {});
  fixture.objects.checksums({{.extent = extent}}, note, {});
  fixture.objects.seek({{.extent = extent}}, Sought::kData, note);
  fixture.fake.settle();
  CHECK(errors == std::vector{EINVAL, EINVAL, EINVAL});
}

TEST_CASE("nothing waits for the members of an object that was destroyed", "[parity]") {
  const uint32_t second = GENERATE(0U, 1U, 4U);
  CAPTURE(second);
  EncodedFixture fixture;
  fixture.fake.state[0] = fixture.fake.state.at(second) = FragmentState::kDown;
  for (auto& member : fixture.fake.members) member.bytes.clear();
  CHECK(fixture.read(0, kMiB) == EIO);
  CHECK(fixture.read(2 * kMiB, 1) == EIO);
  CHECK(fixture.checksums(0, kMiB).errnoOrZero() == EIO);
}

TEST_CASE("a soft mount does not wait for fragments for ever", "[parity]") {
  constexpr std::chrono::milliseconds kTimeout{20};
  EncodedFixture fixture(4 * kMiB, {.soft = true, .softTimeout = kTimeout});
  fixture.fake.state.fill(FragmentState::kDown);
  const auto read = fixture.start(0, 1);
  std::this_thread::sleep_for(kTimeout);
  fixture.fake.tick();
  CHECK(read->error == EIO);
}

TEST_CASE("sequential degraded reads fetch each row once", "[parity]") {
  const uint64_t bytes = GENERATE(uint64_t{128 * kKiB}, uint64_t{300'000}, uint64_t{kMiB});
  const uint64_t inFlight = GENERATE(1U, 7U, 1000U);
  CAPTURE(bytes, inFlight);
  EncodedFixture fixture(32 * kMiB);
  fixture.fake.state[1] = FragmentState::kDown;
  fixture.fake.state[3] = FragmentState::kSuspect;
  std::vector<std::shared_ptr<EncodedFixture::Read>> reads;
  for (uint64_t offset = 0; offset < 32 * kMiB; offset += bytes) {
    reads.push_back(fixture.start(offset, bytes));
    if (reads.size() % inFlight == 0) fixture.fake.settle();
  }
  fixture.fake.settle();
  CHECK(std::ranges::all_of(reads, [&](const auto& read) { return fixture.outcome(*read) == 0; }));
  CHECK(fixture.fake.fetchedBytes <= 33 * kMiB);
  CHECK(fixture.statistics->parityDecodedBytes >= 16 * kMiB);
}

}  // namespace trainfs::client
