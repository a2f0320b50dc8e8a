// What a DataClient has under way: a DataOperation is one call of a caller, cut into Requests of
// one frame each. A Request is in exactly one place at a time: a channel's list, a worker's parked
// ones, or the pool. Whoever holds it there owns it; nothing here locks except the pool.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "auth/grants.h"
#include "client/base/striped_mutex.h"
#include "client/oss/data_client.h"
#include "client/oss/parity/fragment_source.h"
#include "trainfs/base/mutex.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::client {

class ChainRoute;
class OstHealth;
class RequestRouter;
struct ChannelState;

using TimePoint = std::chrono::steady_clock::time_point;

// Payload of one frame: big requests are cut so that disk, wire and sums of neighbours overlap.
inline constexpr uint32_t kFrameBytes = kMiB;
static_assert(kFrameBytes % kBlockBytes == 0 && kFrameBytes <= kBulkPayloadBytesMax);
// An extent without payload: the most whole blocks that 32 bits count.
inline constexpr uint32_t kPunchBytes = 4 * kGiB - kBlockBytes;
// What one frame of kChecksums covers.
inline constexpr uint32_t kChecksumFrameBytes = kBulkSumsMax * kBlockBytes;
// Extents of one operation, after cutting: 64 GiB of data, a punch of 256 TiB. More is EFBIG.
inline constexpr uint32_t kExtentsPerOperation = 65536;
inline constexpr uint32_t kPooledRequests = 1024;

struct DataOperation {
  // Exactly one of the five is set.
  DataClient::Completion done;  // of a read
  DataClient::ChangeCompletion changeDone;
  DataClient::StatCompletion statDone;
  DataClient::SeekCompletion seekDone;
  DataClient::ChecksumCompletion checksumsDone;
  // By piece: of a change or sync, of a stat, of a search.
  Verifiers verifiers;
  std::vector<ObjectFigures> figures;
  std::vector<uint64_t> found;
  // Also by piece: the checksums of its blocks, and the number of the first block in its object.
  std::vector<std::vector<uint64_t>> checksums;
  std::vector<uint64_t> firstBlocks;
  bool evicts = false;  // a stat with kStatEvicts
  FragmentAttempt attempt;
  Unwanted unwanted;
  Misplaced misplaced;
  std::atomic<uint32_t> requestsLeft{0};
  std::atomic<int> error{0};  // the first one stays

  // What a part of a piece was answered with. Any worker.
  void noteVerifier(uint32_t piece, uint64_t verifier);
  void complete();  // calls back; no request may be left
  bool isUnwanted() const { return mayHaveChanged(unwanted); }
  bool isMisplaced() const {
    return misplaced != nullptr && misplaced->load(std::memory_order_acquire);
  }
};

// One extent of a frame, and its memory.
struct Slice {
  ObjectId object;
  uint64_t offsetBytes = 0;
  uint32_t lengthBytes = 0;
  uint32_t flags = 0;         // kExtentMustExist, kExtentVerify, kExtentKeepReserve, kExtentSource
  std::byte* data = nullptr;  // a write never changes it
  uint32_t piece = 0;         // of the operation
  uint32_t stripes = 1;       // see ReadPiece
  uint64_t* spaceGrantBytes = nullptr;  // see WritePiece
};

// The routing state of a request of a replicated chain; see ReplicaTable.
struct ReplicaState {
  ChainRoute* route = nullptr;  // null: a single copy, or the chain's row is not known yet
  TimePoint routedAt;
  uint32_t epoch = 0;    // in which it was last sent to Request::ost; 0: not sent there
  bool isProbe = false;  // a change that may be sent although its chain is paused

  int failure = 0;       // of a fragment: it ends with this error as soon as it is parked

  // Reads only; all requests for fragments have `health`.
  OstHealth* health = nullptr;  // of Request::ost
  bool hasMoved = false;
  uint32_t timeouts = 0;      // moves because a member was slow
  uint32_t membersEpoch = 0;  // of the row that the next three refer to
  uint8_t position = 0;       // of Request::ost among the serving members
  uint8_t tried = 0;          // one bit per position, in this round
  uint8_t failed = 0;         // likewise: an I/O error or a checksum mismatch, in any round
  bool stays = false;         // the next attempt goes to the same member
};

// How far a request is with getting its grants; see GrantWait.
enum class GrantStep : uint8_t { kUnchecked, kDenied, kFetching, kFetched };

struct Request {
  Request* next = nullptr;
  Request* previous = nullptr;
  DataOperation* operation = nullptr;
  ChannelState* channel = nullptr;  // while one has it
  BulkOp op = BulkOp::kRead;
  uint16_t mdt = 0;  // that has the file: it is sent in the session with that one
  ChainId chain;
  uint32_t ost = 0;           // the member of the chain that it is routed to
  uint32_t port = 0;          // the data port of the OST that it is planned for or sent to...
  uint32_t portCount = 0;     // ...when the OST has so many; 0: not known yet
  uint32_t lane = 0;          // of a fence
  uint64_t id = 0;            // stays the same however often it is sent
  uint32_t payloadBytes = 0;  // of a read's reply at most, of a write exactly
  uint32_t poolList = 0;      // see RequestPool
  uint32_t badSums = 0;
  uint32_t refusals = 0;  // kRetry in a row
  bool sent = false;      // a server may have it: still carry it out, or use its memory
  bool isTimer = false;   // it is only parked; see RequestRouter::after()
  GrantStep grant = GrantStep::kUnchecked;
  int grantError = 0;  // with kFetched: why the MDS gave none
  uint32_t equalDenials = 0;  // in a row, after the first one with these grants
  uint64_t sentGrants = 0, deniedGrants = 0;  // sums over its extents
  TimePoint started, sentAt, answeredAt;  // sent for the last time
  ServerTimes there;                      // as the answer tells
  std::vector<Slice> slices;
  std::vector<uint64_t> sums;  // of a write
  ReplicaState replica;
  std::optional<uint64_t> hotTurn;  // of a read of a hot object; see PortChoice::prepare()

  bool isChange() const { return modifiesObjects() || op == BulkOp::kSync; }
  bool modifiesObjects() const {
    return op == BulkOp::kWrite || op == BulkOp::kPunch || op == BulkOp::kClone;
  }
  // The grant bits of which that extent needs one.
  uint8_t accessFor(const Slice& slice) const {
    if ((slice.flags & kExtentSource) != 0) return auth::kGrantRead;
    if (modifiesObjects() || (op == BulkOp::kStat && operation->evicts)) return auth::kGrantWrite;
    if (op == BulkOp::kSync && fragmentOf(slice.object)) return auth::kGrantWrite;  // it seals
    if (op == BulkOp::kStat || op == BulkOp::kSync) return auth::kGrantRead | auth::kGrantWrite;
    return auth::kGrantRead;
  }
  // A fence is never sent. It only waits until its channel is open; see RequestRouter::fence().
  bool isFence() const { return op == BulkOp::kHello; }
  bool canBeLeftOut() const { return !sent && operation->isUnwanted(); }
};

// A list through Request::next and previous. Owns what is in it, but does not free it.
class RequestList {
 public:
  RequestList() = default;
  RequestList(RequestList&& other) noexcept { swap(other); }
  RequestList& operator=(RequestList&& other) noexcept {
    swap(other);
    return *this;
  }

  bool empty() const { return first_ == nullptr; }
  uint32_t size() const { return size_; }
  Request* first() const { return first_; }
  Request* last() const { return last_; }
  void pushBack(Request* request);
  Request* popFront();
  void remove(Request* request);
  // Puts all of `other` before (after) what is here, order kept.
  void prepend(RequestList& other);
  void append(RequestList& other) {
    other.prepend(*this);
    swap(other);
  }

 private:
  void swap(RequestList& other);
  Request* first_ = nullptr;
  Request* last_ = nullptr;
  uint32_t size_ = 0;
};

// Keeps requests, because their vectors are what would be allocated anew for each frame. Any
// thread.
class RequestPool {
 public:
  Request* take();
  void give(Request* request);

 private:
  // A request returns to the list of the thread that took it.
  struct List {
    Mutex mutex;
    std::vector<std::unique_ptr<Request>> free GUARDED_BY(mutex);  // at most kPooledRequests
  };
  Stripes<List> lists_;
};

// Cuts what an operation is about into frames: one chain, one data port, at most kBulkExtentsMax
// extents and kFrameBytes of payload each. On the thread of the caller.
// A frame of a replicated chain has only one object, so it fits one port of any member.
// The source of a clone joins the last frame, which is that of its target.
class FramePlanner {
 public:
  // `frameBytes`: whole blocks, and at most kFrameBytes.
  FramePlanner(RequestRouter& router, DataOperation* operation, BulkOp op, uint32_t frameBytes)
      : router_(router), operation_(operation), op_(op), frameBytes_(frameBytes) {}
  ~FramePlanner();

  void add(ChainId chain, uint64_t lengthBytes, Slice slice);
  bool isTooLarge() const { return extents_ > kExtentsPerOperation; }
  // The frames, with the sums of a write. Requires that isTooLarge() is false.
  RequestList finish();

 private:
  Request* frameFor(ChainId chain, const Slice& slice);
  RequestRouter& router_;
  DataOperation* operation_;
  BulkOp op_;
  uint32_t frameBytes_;
  RequestList frames_;
  uint32_t extents_ = 0;
};

}  // namespace trainfs::client
