// Large writes that bypass the page cache. Allocating, filling and writing back its pages is most
// of what such a write costs, and a chain would cache the data on every member.
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <memory>
#include <vector>

#include "oss/store/object_store.h"

namespace trainfs::oss {

namespace {

constexpr uint64_t kFullFrameBytes = kMiB;
// A writer has up to 16 MiB in flight. Larger groups would leave the network idle meanwhile.
constexpr uint64_t kAppendGroupBytesMax = 4 * kMiB;
// The disk's rate is judged over this many bytes, so that a single flush does not decide.
constexpr uint64_t kDirectWindowBytes = 64 * kMiB;
constexpr std::chrono::seconds kDirectPause{10};

}  // namespace

// Appends run one at a time, in the store and in the local file system. Those that arrive meanwhile
// share the next turn, so that a stream does not pay the disk's latency for each frame. The first
// of them takes the lock and writes for all. A group never waits for further appends.
struct AppendGroup {
  // It belongs to the coroutine of its write, which waits for `done`, as does the data.
  struct Append {
    FileRange range;
    iovec memory;
    const uint64_t* pieceSums;
    Status status = Errno(EIO);
  };

  AppendGroup(Reactor& reactor, Admission admission, BlockRange blocks, uint64_t arrival)
      : admission(admission), blocks(blocks), arrival(arrival), done(reactor) {}

  // An append that joins takes the group's place in the queue of the locks. It must not overtake a
  // request that it conflicts with, such as a truncation or an overlapping write.
  bool accepts(FileRange range, BlockRange needed, const RangeLocks& locks) const {
    uint64_t bytes = range.lengthBytes;
    for (const Append* other : appends) {
      if (other->range.offsetBytes < range.endBytes() &&
          range.offsetBytes < other->range.endBytes())
        return false;
      bytes += other->range.lengthBytes;
    }
    return bytes <= kAppendGroupBytesMax && blocks.first <= needed.first &&
           !locks.isWantedAfter(arrival, blocks);
  }

  const Admission admission;  // of each append
  const BlockRange blocks;    // that it locks
  const uint64_t arrival;     // of its request for that lock
  std::vector<Append*> appends;
  Event done;
};

// A writer that waits for each write would wait for the disk too.
bool ObjectStore::isStreaming(const Object& object) const {
  return object.pipelined && limits_.directBytesPerSecond != 0 &&
         std::chrono::steady_clock::now() >= direct_.pausedUntil;
}

// Only whole blocks, so that the checksums of adjacent appends can be concatenated.
bool ObjectStore::isStreamedAppend(const Object& object, FileRange range) const {
  return range.lengthBytes >= limits_.streamedWriteBytesLeast &&
         range.offsetBytes >= object.sizeBytes &&
         (range.offsetBytes | range.lengthBytes) % kBlockBytes == 0 && isStreaming(object);
}

// `payload` has one part. `blocks` are those that it would lock by itself.
Task<Status> ObjectStore::appendInGroup(Object& object, Payload payload, BlockRange blocks,
                                        Admission admission) {
  AppendGroup::Append append{
      .range = payload.range, .memory = payload.parts.front(), .pieceSums = payload.pieceSums};
  auto group = object.nextAppends;
  if (group && group->admission == admission &&
      group->accepts(append.range, blocks, object.locks)) {
    group->appends.push_back(&append);
    co_await group->done;
    co_return append.status;
  }
  group = std::make_shared<AppendGroup>(reactor_, admission, blocks, object.locks.nextArrival());
  group->appends.push_back(&append);
  object.nextAppends = group;
  const auto hold = co_await object.locks.take(RangeLocks::Mode::kChange, blocks);
  if (object.nextAppends == group) object.nextAppends = nullptr;
  co_await writeGroupHeld(object, *group);
  group->done.set();
  co_return append.status;
}

// Each run of adjacent appends is one write, with its own check of the admission and its own
// result. So EAGAIN still means that nothing of an append was written.
Task<> ObjectStore::writeGroupHeld(Object& object, AppendGroup& group) {
  // Frames on different connections can overtake each other.
  std::ranges::sort(group.appends, {}, [](const auto* each) { return each->range.offsetBytes; });
  const auto end = group.appends.end();
  for (auto next = group.appends.begin(); next != end;) {
    auto first = next;
    FileRange range{(*first)->range.offsetBytes, 0};
    std::vector<iovec> parts;
    std::vector<uint64_t> checksums;
    for (; next != end && (*next)->range.offsetBytes == range.endBytes(); ++next) {
      const AppendGroup::Append& append = **next;
      parts.push_back(append.memory);
      checksums.insert(checksums.end(), append.pieceSums,
                       append.pieceSums + (append.range.lengthBytes / kBlockBytes));
      range.lengthBytes += append.range.lengthBytes;
    }
    const Payload run{.range = range, .parts = parts, .pieceSums = checksums.data()};
    const Status status = co_await writeHeld(object, run, group.admission, Writing::kStreamed);
    for (; first != next; ++first) (*first)->status = status;
  }
}

// Blocks that have been clean are left out, because sendfile may still be using their pages.
// No write covers the page that holds the end of the file. ext4 may raise the size only after it
// has dropped the cached pages, and read-ahead in between would cache zeros after the old end.
bool ObjectStore::writesDirectly(const Object& object, const Payload& payload) const {
  static const auto pageBytes = static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  const FileRange range = payload.range;
  const bool appends = range.offsetBytes >= object.sizeBytes;
  const bool isInside = range.endBytes() <= object.sizeBytes;
  const uint64_t leastBytes =
      range.offsetBytes < limits_.cachedBytes ? kFullFrameBytes : limits_.streamedWriteBytesLeast;
  const auto isAligned = [this](const iovec& part) {
    return reinterpret_cast<uintptr_t>(part.iov_base) % limits_.directAlignmentBytes == 0;
  };
  return range.lengthBytes >= leastBytes &&
         (range.offsetBytes | range.lengthBytes) % pageBytes == 0 &&
         std::ranges::all_of(payload.parts, isAligned) &&
         (appends || (isInside && !object.hasRecord)) && isStreaming(object);
}

// After any failure the page cache gets the data, so errors are reported as for other writes.
Task<Status> ObjectStore::writeDirectly(Object& object, Payload payload) {
  const Instant began = std::chrono::steady_clock::now();
  const bool written = co_await io_.disk().writeDirectly(pathOf(object.id),
                                                         payload.range.offsetBytes, payload.parts);
  const Instant now = std::chrono::steady_clock::now();
  if (!written) {
    direct_ = {.pausedUntil = now + kDirectPause};
    co_return co_await writeCached(object, payload);
  }
  if (!limits_.directBytesPerSecond) co_return Done{};
  direct_.bytes += payload.range.lengthBytes;
  direct_.seconds += std::chrono::duration<double>(now - began).count();
  // A slow disk uses up the time for a window long before the window is full.
  const bool isSlow = static_cast<double>(std::max(direct_.bytes, kDirectWindowBytes)) <
                      direct_.seconds * static_cast<double>(*limits_.directBytesPerSecond);
  if (isSlow || direct_.bytes >= kDirectWindowBytes)
    direct_ = {.pausedUntil = isSlow ? now + kDirectPause : direct_.pausedUntil};
  co_return Done{};
}

}  // namespace trainfs::oss
