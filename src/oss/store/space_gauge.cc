#include "oss/store/space_gauge.h"

#include <algorithm>
#include <limits>

#include "protocol/space_reserve.h"

namespace trainfs::oss {

namespace {

// Other OSTs and programs may write to the same file system. So a measurement is trusted only
// briefly, and only for a small part of the space that it found.
constexpr std::chrono::milliseconds kMeasurementMaxAge{50};
constexpr int64_t kCreditDivisor = 64;
// The last stretch before the reserve, as long as the reserve itself, is reported in these steps.
constexpr int64_t kReportSteps = 4;

}  // namespace

SpaceGauge::Claim::Claim(SpaceGauge& gauge, uint64_t bytes, Instant now)
    : gauge_(gauge), bytes_(static_cast<int64_t>(bytes)) {
  // A write that ends after this line is counted twice at worst, and is never missed.
  const int64_t inFlightBytes = gauge_.inFlightBytes_ += bytes_;
  fits_ = ((gauge_.creditBytes_ -= bytes_) >= 0 && now < gauge_.expiry_.load()) ||
          inFlightBytes <= gauge_.measureSpareBytes();
}

SpaceGauge::Claim::~Claim() {
  gauge_.inFlightBytes_ -= bytes_;
  // This may have been the last write, and the MDS should learn what it has left.
  if (bytes_ > 0 && gauge_.creditBytes_ <= 0) gauge_.measureSpareBytes();
}

Result<Space> SpaceGauge::measure() {
  const std::scoped_lock lock(mutex_);
  auto space = source_();
  update(space);
  return space;
}

bool SpaceGauge::endangersGrants(Instant now) {
  const uint64_t grantedBytes = grants.grantedBytes(now);
  if (grantedBytes == 0) return false;
  const auto writingBytes = static_cast<uint64_t>(inFlightBytes_.load());
  // What the local file system may need for its own records of the granted writes.
  const uint64_t metadataBytes = std::min(grantedBytes, kMiB);
  const auto space = measure();
  return space && space->availableBytes < grantedBytes + writingBytes + metadataBytes;
}

int64_t SpaceGauge::measureSpareBytes() {
  const std::scoped_lock lock(mutex_);
  return update(source_());
}

// Returns the space above the reserve. If the disk has failed, the write finds that out.
int64_t SpaceGauge::update(const Result<Space>& space) {
  constexpr int64_t kUnlimited = std::numeric_limits<int64_t>::max() / 2;
  totalBytes_ = space ? space->totalBytes : 0;
  if (!space || space->totalBytes == 0) {
    spareBytes_ = 0;
    return kUnlimited;
  }
  const auto reserveBytes = static_cast<int64_t>(spillReserveBytes(space->totalBytes));
  const int64_t spareBytes =
      static_cast<int64_t>(std::min<uint64_t>(space->availableBytes, kUnlimited)) - reserveBytes;
  spareBytes_ = static_cast<uint64_t>(std::max<int64_t>(spareBytes, 0));
  const bool isNear = spareBytes < reserveBytes;
  creditBytes_ = isNear ? 0 : (spareBytes - inFlightBytes_) / kCreditDivisor;
  expiry_ = std::chrono::steady_clock::now() + kMeasurementMaxAge;

  const int64_t stepBytes = (reserveBytes / kReportSteps) + 1;
  const int64_t steps = spareBytes <= 0 ? 0 : std::min(spareBytes / stepBytes, kReportSteps) + 1;
  if (steps < std::exchange(steps_, steps) && isNear) filling.notify();
  return spareBytes;
}

}  // namespace trainfs::oss
