// Large writes that bypass the page cache. Allocating, filling and writing back its pages is most
// of what such a write costs, and a chain would cache the data on every member.
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "oss/store/object_store.h"

namespace trainfs::oss {

namespace {

constexpr uint64_t kDirectAlignmentBytes = 4 * kKiB, kDirectWriteBytesLeast = 256 * kKiB;
// The disk's rate is judged over this many bytes, so that a single flush does not decide.
constexpr uint64_t kDirectWindowBytes = 64 * kMiB;
constexpr std::chrono::seconds kDirectPause{10};

}  // namespace

// A writer that waits for each write would wait for the disk too. Blocks that have been clean are
// left out, because sendfile may still be using their pages.
// No write covers the page that holds the end of the file. ext4 may raise the size only after it
// has dropped the cached pages, and read-ahead in between would cache zeros after the old end.
bool ObjectStore::writesDirectly(const Object& object, uint64_t offsetBytes,
                                 std::span<const std::byte> data) const {
  static const auto pageBytes = static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  const bool appends = offsetBytes >= object.sizeBytes;
  const bool isInside = offsetBytes + data.size() <= object.sizeBytes;
  const auto address = reinterpret_cast<uintptr_t>(data.data());
  return limits_.directBytesPerSecond != 0 && object.pipelined &&
         offsetBytes >= limits_.cachedBytes && data.size() >= kDirectWriteBytesLeast &&
         (offsetBytes | data.size()) % pageBytes == 0 && address % kDirectAlignmentBytes == 0 &&
         (appends || (isInside && !object.hasRecord)) &&
         std::chrono::steady_clock::now() >= direct_.pausedUntil;
}

// After any failure the page cache gets the data, so errors are reported as for other writes.
Task<Status> ObjectStore::writeDirectly(Object& object, uint64_t offsetBytes,
                                        std::span<const std::byte> data) {
  const Instant began = std::chrono::steady_clock::now();
  const bool written = co_await io_.disk().writeDirectly(pathOf(object.id), offsetBytes, data);
  const Instant now = std::chrono::steady_clock::now();
  if (!written) {
    direct_ = {.pausedUntil = now + kDirectPause};
    co_return co_await io_.writeFully(object.fd, offsetBytes, data);
  }
  direct_.bytes += data.size();
  direct_.seconds += std::chrono::duration<double>(now - began).count();
  // A slow disk uses up the time for a window long before the window is full.
  const bool isSlow = static_cast<double>(std::max(direct_.bytes, kDirectWindowBytes)) <
                      direct_.seconds * static_cast<double>(limits_.directBytesPerSecond);
  if (isSlow || direct_.bytes >= kDirectWindowBytes)
    direct_ = {.pausedUntil = isSlow ? now + kDirectPause : direct_.pausedUntil};
  co_return Done{};
}

}  // namespace trainfs::oss
