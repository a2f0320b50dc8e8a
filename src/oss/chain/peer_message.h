// Messages between the members of a chain, and the interface that carries them. The encoding is in
// oss/peer/peer_frame.h; docs/formats/chains.md describes both.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/task.h"
#include "trainfs/types.h"

namespace trainfs::oss {

enum class PeerOp : uint8_t {
  // These change a replica or its marks, so they must never be executed late or twice.
  kWrite = 1,       // `data` at offsetBytes; `words` are its checksums
  kPunch = 2,       // offsetBytes, lengthBytes
  kCut = 3,         // durably no longer than offsetBytes
  kDestroy = 4,     // durably gone
  kPutCorrupt = 5,  // the block at offsetBytes must fail verification against words[0]
  kFinish = 6,      // ends a reconciliation: existence, size (offsetBytes) and mtime, then a sync
  kSettle = 7,      // the object is no longer open
  kDiscard = 8,     // the replica is wrong: the member resigns, to be resynced
  // These may be repeated.
  kSync = 9,
  kDigest = 10,     // syncs; the reply's `value` is a checksum of the size and all checksums
  kChecksums = 11,  // of lengthBytes blocks from block offsetBytes; `value`: the next used block
  kFetch = 12,      // the verified data of block offsetBytes
  kList = 13,       // marks of kind words[0] after `object`, for worker words[1] of words[2];
                    // owed marks only of epochs after offsetBytes, unless that is 0
  kProbe = 14,      // the free space, and kPeerShares for offsetBytes, lengthBytes
  // A change, from feature level 9 on: ObjectStore::clone() at offsetBytes, of the source in
  // `words`. Reply: `sizeBytes` is the next offset; `value` is the digest, or 0 unless all agree.
  kClone = 15,
  // From feature level 12 on. They may be repeated. `words` start with a ResyncCursor.
  kHasCursor = 16,    // the reply has kPeerExists if the member has stored it
  kStoreCursor = 17,  // further words are an earlier cursor that the member keeps
  // From feature level 18 on, in a parity group, which has no others. They change nothing.
  kListFragments = 18,      // whole IDs of sealed fragments after `object`, as kList replies have
                            // them, for worker words[0] of words[1]
  kFragmentChecksums = 19,  // the size, and the content checksums of lengthBytes blocks from block
                            // offsetBytes; no kPeerExists unless the fragment is sealed
  kFetchFragment = 20,  // verified blocks from block offsetBytes; lengthBytes has a bit for each
};
inline constexpr uint64_t kFragmentChecksumsMax = 2048;
inline constexpr uint64_t kFragmentWindowBlocks = 16;  // what kFetchFragment can choose from
constexpr bool concernsFragments(PeerOp op) {
  return op >= PeerOp::kListFragments && op <= PeerOp::kFetchFragment;
}
constexpr bool concernsCursor(PeerOp op) {
  return op == PeerOp::kHasCursor || op == PeerOp::kStoreCursor;
}
constexpr bool mayRepeat(PeerOp op) {
  return (op >= PeerOp::kSync && op <= PeerOp::kProbe) || concernsCursor(op) ||
         concernsFragments(op);
}

// In the replies to these, `value` is like `roomBytes`, but counts from spillReserveBytes().
constexpr bool reportsSpareBytes(PeerOp op) {
  return op == PeerOp::kWrite || op == PeerOp::kProbe;
}

// PeerRequest::flags.
inline constexpr uint8_t kPeerReconciles = 1;  // not a live change
inline constexpr uint8_t kPeerResyncs = 2;     // counts for the rebuild rate
inline constexpr uint8_t kPeerSettles = 4;     // kFinish: and then kSettle
// kWrite: the client has acknowledged the write to its program. Older members ignore this flag.
inline constexpr uint8_t kPeerBehind = 4;
inline constexpr uint8_t kPeerSyncs = 32;  // kWrite, from feature level 16 on: and then kSync
// Also in replies.
inline constexpr uint8_t kPeerExists = 8;  // kList replies: there are more pages
inline constexpr uint8_t kPeerLost = 16;   // it exists, but no member has its data
// Only in kChecksums replies: the member has lost no unsynced write since it last served the chain.
inline constexpr uint8_t kPeerKeptWrites = 4;
// Likewise: the chain has got a new verifier since the member last served it.
inline constexpr uint8_t kPeerServedEarlier = 2;
// Only in kChecksums replies for a single block: it is not unproven.
inline constexpr uint8_t kPeerProven = 1;
// Only in kProbe replies: on some member, a write of the range takes space because of a clone.
inline constexpr uint8_t kPeerShares = 1;
// In kFragmentChecksums: the sender wants to delete its copy of the fragment. In kList: it wants to
// delete its replicas, and asks for Mark::kDamaged. Older members list the kind in the words.
inline constexpr uint8_t kPeerReleases = 1;
// Only in the replies to those: the fragment has Mark::kDamaged, or is being rebuilt; or the list
// is of that mark.
inline constexpr uint8_t kPeerDamaged = 4;
// Only in kFetch: the sender knows that the receiver is a former member, whose data may be stale.
inline constexpr uint8_t kPeerOfFormer = 4;
// Only in kFetchFragment: a former member sends the file's bytes, whatever its marks and checksums.
inline constexpr uint8_t kPeerUnverified = 4;

struct PeerRequest {
  PeerOp op = PeerOp::kProbe;
  uint8_t flags = 0;
  uint8_t hops = 0;  // how many further members of the path it is forwarded to
  uint32_t ost = 0;  // of the receiver
  ChainId chain;
  uint32_t epoch = 0;
  uint64_t verifier = 0;  // of the chain
  ObjectId object;
  uint64_t offsetBytes = 0, lengthBytes = 0;
  Time mtime;
  std::span<const uint64_t> words;
  std::span<const std::byte> data;
  bool keepReserve = false;  // see kExtentKeepReserve; only for the head, and not sent
  bool hasSpace = false;     // a space grant covers it; likewise
  // It has arrived unencrypted, so it may be forwarded unencrypted. Not sent.
  bool inClear = false;
};

struct PeerReply {
  // EAGAIN: nothing was done; send it again. ESTALE: the epoch has ended. Others: see PeerLinks, or
  // an I/O error of a member that stays in the chain.
  int error = 0;
  uint8_t flags = 0;
  uint64_t sizeBytes = 0, value = 0;
  // The least space above the reserve on the serving members that the request has reached.
  uint64_t roomBytes = ~uint64_t{0};
  std::chrono::microseconds pause{0};  // kPeerResyncs: before the next request
  // kList: two for each object, and two for the end of the page if there are more pages.
  std::vector<uint64_t> words;
  std::vector<std::byte> data;

  bool exists() const { return (flags & kPeerExists) != 0; }
  bool isDamaged() const { return (flags & kPeerDamaged) != 0; }
  bool lost() const { return (flags & kPeerLost) != 0; }
};

struct PeerAddress;

// Belongs to one data worker.
class PeerLinks {
 public:
  // Sends the request once, to the port that owns its object. The request's memory is not used
  // after the return. Errors of the link:
  //   EHOSTUNREACH  there is no connection; nothing was sent
  //   EAGAIN        one end does not accept the other's key yet; nothing was sent
  //   ECONNRESET    the connection broke; the outcome is unknown
  //   ETIMEDOUT     the peer has been silent for seconds; the outcome is unknown
  //   ESTALE        `ended` is set; the outcome is unknown
  virtual Task<PeerReply> call(const PeerAddress& to, const PeerRequest& request,
                               const std::atomic<bool>& ended) = 0;
  // Ends the calls whose `ended` has been set.
  virtual void cancelEnded() = 0;

 protected:
  ~PeerLinks() = default;
};

}  // namespace trainfs::oss
