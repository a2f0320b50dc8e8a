#include "fuse_client/move/probe_work.h"

#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <deque>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "client/client.h"
#include "client/move/pending.h"
#include "striping/layout.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client {
namespace {

class ProbeRun {
 public:
  ProbeRun(Client& client, const Probe& probe, const MovePace& pace)
      : client_(client), probe_(probe), pace_(pace) {}

  Result<uint64_t> run() {
    if (probe_.kind == MoveJobKind::kForgetDirectory) return forgetDirectory();
    const auto node = fetch(probe_.inode);
    if (!node) return node.error();
    if (!node->layout) return Errno(EINVAL);
    const auto objects = striping::objectsOf(probe_.inode, *node->layout, false);
    if (probe_.kind == MoveJobKind::kEvictFromServers) return evict(objects);
    if (objects.size() != 1 || isReplicated(objects[0].chain)) return Errno(EINVAL);
    object_ = {objects[0].object, objects[0].chain};
    if (probe_.kind == MoveJobKind::kProbeRoundTrip) return roundTrip();
    return stream(node->attributes.sizeBytes / kMiB);
  }

 private:
  using Clock = std::chrono::steady_clock;
  using Buffer = std::shared_ptr<std::vector<std::byte>>;
  struct Read {
    Pending<Done> pending;
    Buffer buffer;
    Clock::time_point sentAt;
  };

  static constexpr size_t kRoundTripsMax = 101, kDiskWindow = 4, kLinkWindowMax = 16;
  // A longer queue on a slow link would only prolong the probe.
  static constexpr std::chrono::milliseconds kLinkQueueMax{50};

  static uint64_t nanosecondsSince(Clock::time_point start) {
    return std::chrono::nanoseconds(Clock::now() - start).count();
  }

  template <typename T>
  Result<T> wait(Pending<T>& pending) {
    return pending.wait([this] { return pace_(0, false) ? 0 : EINTR; });
  }

  Result<Node> fetch(InodeId inode) {
    Pending<Node> pending;
    client_.mds().getattrOrEstimate(inode, pending.completion());
    return wait(pending);
  }

  // Without its entry, a file's attributes come from the MDS again. The delegations must stay: a
  // real recall finds the kernel's pages by them.
  Result<uint64_t> forgetDirectory() {
    const InodeId directory = client_.inodes().parentOf(probe_.inode);
    if (directory == kNoInode) return Errno(ENOENT);
    const auto node = fetch(directory);
    if (!node) return node.error();
    // Other users must not lose their caches.
    if ((node->attributes.mode & (S_IRWXG | S_IRWXO)) != 0) return Errno(EPERM);
    auto stale = client_.inodes().recall({{Kept::kNames, directory}});
    client_.coherence().settle();
    Pending<Done> pending;
    client_.upperCache().invalidate(std::move(stale),
                                    [done = pending.completion()] { done(Done{}); });
    if (const auto dropped = wait(pending); !dropped) return dropped.error();
    return uint64_t{0};
  }

  // Addresses each copy through the chain that consists of its OST alone.
  Result<uint64_t> evict(const std::vector<striping::PlacedObject>& objects) {
    std::vector<ObjectRef> copies;
    for (const auto& each : objects) {
      if (isParityGroup(each.chain)) {
        copies.push_back({each.object, each.chain});  // this reaches all its fragments
        continue;
      }
      for (const auto& copy : client_.data().servingCopies(probe_.inode.birthMdt(), each.chain))
        copies.push_back({each.object, {copy.ost}});
    }
    Pending<std::vector<ObjectFigures>> pending;
    client_.data().evict(std::move(copies), pending.completion());
    const auto found = wait(pending);
    if (!found) return found.error();
    for (const ObjectFigures& copy : *found)
      if (copy.exists && copy.eviction != Eviction::kDone)
        return static_cast<uint64_t>(copy.eviction);
    return static_cast<uint64_t>(Eviction::kDone);
  }

  Result<uint64_t> roundTrip() {
    std::vector<uint64_t> times;
    const auto end = Clock::now() + probe_.duration;
    do {
      const auto sentAt = Clock::now();
      Pending<std::vector<ObjectFigures>> pending;
      client_.data().stat({object_}, pending.completion());
      if (const auto reply = wait(pending); !reply) return reply.error();
      times.push_back(nanosecondsSince(sentAt));
    } while (times.size() < kRoundTripsMax && Clock::now() < end);
    std::ranges::sort(times);
    return times[(times.size() - 1) / 2];
  }

  // Each request covers one MiB.
  Result<uint64_t> stream(uint64_t mebibytes) {
    if (mebibytes == 0) return Errno(EINVAL);
    const bool isLink = probe_.kind == MoveJobKind::kProbeLink;
    const auto start = Clock::now();
    std::deque<Read> reads;
    Buffer spare;
    size_t window = isLink ? 1 : kDiskWindow;
    for (uint64_t sent = 0;;) {
      while (reads.size() < window && (isLink || sent < mebibytes) &&
             (sent == 0 || Clock::now() < start + probe_.duration)) {
        if (!spare) spare = std::make_shared<Buffer::element_type>(isLink ? kMiB : kKiB);
        Read& read = reads.emplace_back(Read{{}, std::exchange(spare, nullptr), Clock::now()});
        client_.data().read(isLink ? wholePiece(*read.buffer) : borderPieces(sent, *read.buffer),
                            read.pending.completion(read.buffer), unwanted_);
        ++sent;
      }
      if (reads.empty()) return nanosecondsSince(start);
      Status status = wait(reads.front().pending);
      if (status && !pace_(kMiB, false)) status = Errno(EINTR);
      if (!status) {
        *unwanted_ = true;
        client_.data().withdraw();
        return status.error();
      }
      const bool isQueued = Clock::now() - reads.front().sentAt > kLinkQueueMax;
      if (isLink)
        window = std::clamp<size_t>(isQueued ? window - 1 : window + 1, 1, kLinkWindowMax);
      spare = std::move(reads.front().buffer);
      reads.pop_front();
    }
  }

  // Without stripes, it is never a short-circuit read.
  ReadPiece piece(uint64_t offsetBytes, std::span<std::byte> into) const {
    return {.extent = {object_.object, object_.chain, offsetBytes, into.size()},
            .data = into,
            .mustExist = true,
            .stripes = 0};
  }

  std::vector<ReadPiece> wholePiece(std::span<std::byte> into) const { return {piece(0, into)}; }

  // An OSS reads and verifies the whole block for any byte of it. So the two bytes around every
  // other block border make it read everything, and the link carries almost nothing.
  std::vector<ReadPiece> borderPieces(uint64_t mebibyte, std::span<std::byte> into) const {
    std::vector<ReadPiece> pieces;
    for (uint64_t border = kBlockBytes; border < kMiB; border += 2 * kBlockBytes)
      pieces.push_back(piece(mebibyte * kMiB + border - 1, into.subspan(2 * pieces.size(), 2)));
    return pieces;
  }

  Client& client_;
  const Probe probe_;
  const MovePace& pace_;
  ObjectRef object_;
  const std::shared_ptr<std::atomic<bool>> unwanted_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace

JobOutcome runProbe(Client& client, const Probe& probe, const MovePace& pace) {
  const auto result = ProbeRun(client, probe, pace).run();
  if (!result) return {result.error().code(), std::strerror(result.error().code())};
  return {.checksum = *result};
}

}  // namespace trainfs::client
