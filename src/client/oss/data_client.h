// Runs plans of object extents against the OSSes: one DataClient per mount, with a few worker
// threads that own all connections (one ring each). Callers on any thread; a call submits and
// returns, and the completion runs on a worker thread, exactly once; or, of a read that needs no
// server, before the call returns. Completions must not block.
//
// Failure rules: a lost connection, a restarting OSS, kRetry, kStaleChain and kBadSum on a write
// are retried (same requestId) until the server answers, or, on a `soft` mount, until softTimeout:
// then EIO. Never answered wrongly: a short or damaged reply is not a success. Reads verify sums; a
// mismatch is read again once and then EIO with a log line naming object, offset and both sums.
//
// Replicated chains: reads go to the nearest healthy member, and move to another one if it fails
// or is slow. They return EIO only if every serving member fails. All else goes to the head.
//
// Parity groups: a request with a fragment's ID goes to the member with that fragment. It fails with
// EHOSTDOWN if no member serves it or answers, and a short read is EIO. A request with a whole
// object's ID needs ObjectExtent::encodedBytes, and is decoded as needed (parity/). A stat of a
// whole object has no size, a sync does nothing, and a write or punch fails with EROFS.
//
// Changes are answered with verifiers, one per piece or object (BulkExtent::verifier): a change
// that got another one than the sync after it may be lost.
//
// Also: a write that servers keep finding different from its sums is EIO (the memory changed);
// EINVAL for memory that does not fit its extent; EFBIG and EAGAIN beyond the limits in
// data_request.h and request_router.h.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "client/base/statistics.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs {
enum class Eviction : uint8_t;
}

namespace trainfs::auth {
class Keyring;
}

namespace trainfs::client {

class ChainDemand;
class GrantTable;

struct DataClientOptions {
  uint32_t workers = 2;                 // threads, 1..16
  uint32_t lanesPerWorker = 1;          // connections per OSS data port and worker thread, 1..8
  uint32_t inFlightPerConnection = 64;  // requests; more wait in a bounded queue
  uint32_t spinMicroseconds = 0;        // of the threads, see Spinner
  bool localReads = true;               // what OSTs of this machine have is read without their OSS
  bool soft = false;
  std::chrono::milliseconds softTimeout{60'000};
  Statistics* statistics = nullptr;  // outlives the client; null: nobody counts
  std::chrono::milliseconds idleTimeout{60'000};  // an unused connection closes after this time
  uint32_t connectionsMax = 0;                    // 0: derived from the descriptor limit
  std::string node = {};  // where the client is, by the names in the cluster map
  std::string rack = {};  // empty: the rack of an OST on the same node
  std::shared_ptr<auth::Keyring> keyring = {};  // null: no key, ever
  std::shared_ptr<GrantTable> grants = {};      // may be null if the key needs none
  ChainDemand* demand = nullptr;  // outlives the client; null: all maps are whole
  bool encrypt = false;  // data crosses the network only encrypted, whatever the policy says
  // If this is more than `workers`, the ports spread over so many threads, at most 256. Each port
  // still has `workers` of them, so the connections and lanes stay the same.
  uint32_t threads = 0;
  // From kLevelScale on, one connection to an OSS serves all its objects; see PortChoice. Such a
  // client cannot be the predecessor in fencePredecessor().
  bool fewConnections = false;

  uint32_t threadCount() const { return threads > workers ? threads : workers; }
};

// One extent and the memory it is read into or written from (data.size() == extent.lengthBytes).
struct ReadPiece {
  ObjectExtent extent;
  std::span<std::byte> data;
  bool mustExist =
      false;  // the MDT says that the object exists: its absence is EIO. Otherwise: zeros
  uint32_t stripes = 1;  // of the object's component; a hint for the choice of a replica
};
struct WritePiece {
  ObjectExtent extent;
  std::span<const std::byte> data;
  bool keepReserve = false;  // see kExtentKeepReserve; ignored below kLevelRelocation
  // These two need kLevelWriteBehind. See kExtentSpaceGranted and kExtentWantsSpace.
  bool isGranted = false;
  uint64_t* spaceGrantBytes = nullptr;  // is set before the completion, unless the write fails
  bool isDurable = false;  // see kExtentDurable; needs kLevelSmallFiles
};
// A larger piece may take several frames, and each would be synced.
inline constexpr uint64_t kDurablePieceBytesMax = 256 * kKiB;
// Where an object is to be searched.
struct SearchPiece {
  ObjectExtent extent;
  bool mustExist = false;  // as ReadPiece's
};
struct ObjectRef {
  ObjectId object;
  ChainId chain;
};
// Both objects are on `chain`. The source is shared, so it does not change.
struct ClonePiece {
  ObjectId source, target;
  ChainId chain;
};
struct ObjectFigures {
  bool exists = false;
  uint64_t sizeBytes = 0, usedBytes = 0;
  Eviction eviction = {};  // only from evict()
};

// An OST that has a copy of a chain's objects.
struct CopyPlace {
  uint32_t ost = 0;
  std::string node, rack;  // empty: the OSS has not named it
};

// Set when nobody waits for a read or write any more, whose memory it may keep. Null: never.
using Unwanted = std::shared_ptr<const std::atomic<bool>>;
// The data of an unwanted write may change. False: what was read of it until now is the caller's.
inline bool mayHaveChanged(const Unwanted& unwanted) {
  std::atomic_thread_fence(std::memory_order_acquire);
  return unwanted != nullptr && *unwanted;
}
// Set, before setSession, when a write must not be sent any more, as nobody knows whether it still
// has its place in the file: EIO, also for what waits already. Null: never.
using Misplaced = std::shared_ptr<const std::atomic<bool>>;

// 0: no such object.
using Verifiers = std::vector<uint64_t>;
// The parts of one piece were answered with different ones, so some may be lost already.
inline constexpr uint64_t kVerifiersDiffer = ~uint64_t{0};

class DataClient {
 public:
  using Completion = std::function<void(Status)>;
  using ChangeCompletion = std::function<void(Result<Verifiers>)>;
  using StatCompletion = std::function<void(Result<std::vector<ObjectFigures>>)>;
  using SeekCompletion = std::function<void(Result<std::vector<uint64_t>>)>;

  static std::unique_ptr<DataClient> create(const DataClientOptions& options);
  // Waits for the worker threads; what is unanswered completes with ESHUTDOWN, on them, or on the
  // calling thread for what completions ask for meanwhile.
  virtual ~DataClient() = default;

  // Called at the start and with every newer map of an MDT; and with every new session with one
  // (after an eviction). A map may list only the OSTs and chains that changed:
  // the others stay as they are.
  virtual void setMap(ClusterMap map) = 0;
  virtual void setSession(SessionId session, uint32_t epoch) = 0;
  // The highest that a map has had.
  virtual FeatureLevel featureLevel() const { return 0; }
  // It is about to end, with nothing under way: that servers close their connections is no news
  // then.
  virtual void sessionEnds() {}
  // Call after sessionEnds(). True: every write and punch that was ever sent was answered on the
  // connection that carried it, and no more will be sent. The MDS then need not fence the sessions.
  virtual bool isSettled() const { return false; }
  // Before setSession, in place of an earlier list of that MDT: inodes whose objects are gone.
  // Nothing is sent any more that concerns one, which would make it anew: EIO, also for what waits
  // already.
  virtual void setRemoved(uint16_t mdt, std::vector<InodeId> inodes) = 0;
  virtual bool isRemoved(InodeId) const { return false; }
  // Called on a worker thread when an OSS says that the session is over (at most once per epoch).
  virtual void onStaleSession(std::function<void()> callback) = 0;

  // By that MDT's map. An OST that was declared lost is not down: its requests fail with EIO.
  // A replicated chain is down if no member can answer, and lost if all members are. A parity
  // group is down if fewer than K fragments can answer, unless all others are lost.
  virtual bool isDown(uint16_t mdt, ChainId chain) const { return false; }
  // The copies, or members of a parity group, that serve reads, by that MDT's map.
  virtual std::vector<CopyPlace> servingCopies(uint16_t mdt, ChainId chain) const { return {}; }

  // How many OSTs are found to be on this machine, and are read without their OSS.
  virtual size_t localOsts() const = 0;
  virtual bool isLocal(ChainId chain) const = 0;

  // The memory of the pieces must stay valid until the completion has run. Bytes beyond an object's
  // end, and objects that need not exist, read as zeros.
  virtual void read(std::vector<ReadPiece> pieces, Completion done, Unwanted unwanted = {}) = 0;
  // Data that changes once it is unwanted is never written: either its sums were made before, and
  // the OST refuses it, or it is not sent.
  virtual void write(std::vector<WritePiece> pieces, ChangeCompletion done, Unwanted unwanted = {},
                     Misplaced misplaced = {}) = 0;
  // Some have become unwanted. They complete with EINTR, whatever servers do; but for writes that
  // one may have already.
  virtual void withdraw() = 0;
  // It fails like a write once `misplaced` is set.
  virtual void punchUnless(Misplaced misplaced, std::vector<ObjectExtent> extents,
                           ChangeCompletion done) = 0;
  // For each piece, which starts at a block border, the checksum of each block that it touches, or
  // kNoDataChecksum. The head of a replicated chain replies. Needs kLevelRelocation.
  using ChecksumCompletion = std::function<void(Result<std::vector<std::vector<uint64_t>>>)>;
  virtual void checksums(std::vector<SearchPiece> pieces, ChecksumCompletion done,
                         Unwanted unwanted = {}) {
    done(Errno(EOPNOTSUPP));
  }
  // From kLevelOwnedSnapshots on. Makes each target, which is new or the remainder of an earlier
  // attempt, equal to its source, on the OSTs. The verifiers are as for a write, one for each
  // piece; 0: the source does not exist, and no target was made. After any error the caller copies
  // through the client instead, and compares first. EOPNOTSUPP: the level is too low, or the chain
  // cannot clone now.
  virtual void clone(std::vector<ClonePiece> pieces, ChangeCompletion done, Unwanted unwanted = {},
                     Misplaced misplaced = {}) {
    done(Errno(EOPNOTSUPP));
  }
  virtual void sync(std::vector<ObjectRef> objects, ChangeCompletion done) = 0;
  // For a process that has taken over a session. Completes when no change of these objects that an
  // earlier process has sent can still take effect. It waits for OSTs that are down, also on a
  // `soft` mount, and skips lost ones.
  virtual void fencePredecessor(std::vector<ObjectRef> objects, std::function<void()> done) = 0;
  // True: a write or punch that has failed may still take effect, until the fence above completes.
  virtual bool timesOutChanges() const { return false; }
  virtual void stat(std::vector<ObjectRef> objects, StatCompletion done) = 0;
  // A stat that also asks each OSS to drop the object from its page cache.
  virtual void evict(std::vector<ObjectRef> objects, StatCompletion done) {
    stat(std::move(objects), std::move(done));
  }
  // For each piece the first data, or hole, in its object from its offset on; kFileBytesMax: there
  // is none. What is beyond the object's end is a hole, and so is an object that need not exist.
  virtual void seek(std::vector<SearchPiece> pieces, Sought sought, SeekCompletion done) = 0;
};

}  // namespace trainfs::client
