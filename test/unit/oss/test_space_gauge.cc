#include <catch2/catch_test_macros.hpp>
#include <thread>
#include <vector>

#include "oss/store/space_gauge.h"
#include "protocol/space_reserve.h"

namespace trainfs::oss::space_gauge_test {

struct GaugedDisk {
  explicit GaugedDisk(uint64_t bytes) : totalBytes(bytes), availableBytes(bytes) {}

  const uint64_t totalBytes;
  std::atomic<uint64_t> availableBytes, measurements{0};
  SpaceGauge gauge{[this]() -> Result<Space> {
    ++measurements;
    return Space{.totalBytes = totalBytes, .availableBytes = availableBytes};
  }};
};

TEST_CASE("far from the reserve, writes do not ask the file system") {
  GaugedDisk disk(1024 * kGiB);
  const auto now = std::chrono::steady_clock::now();
  for (int i = 0; i < 1000; ++i) REQUIRE(SpaceGauge::Claim(disk.gauge, kMiB, now).fits());
  CHECK(disk.measurements == 1);

  disk.availableBytes = kGiB;  // another program has filled it
  CHECK_FALSE(SpaceGauge::Claim(disk.gauge, kMiB, now + std::chrono::hours(1)).fits());
}

TEST_CASE("concurrent writers stop right at the reserve, and the MDS hears of it") {
  constexpr uint64_t kWriters = 4;
  GaugedDisk disk(128 * kMiB);
  std::atomic<uint64_t> reportedBytes{0};
  disk.gauge.filling.add(&disk, [&] { reportedBytes = disk.availableBytes.load(); });
  const auto fill = [&](uint64_t bytes) {
    for (;;) {
      const SpaceGauge::Claim claim(disk.gauge, bytes, std::chrono::steady_clock::now());
      if (!claim.fits()) return;
      std::this_thread::yield();
      disk.availableBytes -= bytes;
    }
  };
  std::vector<std::thread> writers;
  for (uint64_t i = 0; i < kWriters; ++i) writers.emplace_back(fill, kMiB);
  for (auto& writer : writers) writer.join();
  const uint64_t reserveBytes = spillReserveBytes(disk.totalBytes);
  CHECK(disk.availableBytes >= reserveBytes);
  CHECK(disk.availableBytes < reserveBytes + (2 * kWriters * kMiB));

  fill(kKiB);
  CHECK(disk.availableBytes - reserveBytes < kKiB);
  CHECK(reportedBytes > 0);
  CHECK(reportedBytes <= reserveBytes + (reserveBytes / 4));
}

}  // namespace trainfs::oss::space_gauge_test
