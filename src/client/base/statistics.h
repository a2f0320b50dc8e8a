// What a mount has done since it was made: one object per mount, written by every thread, read by
// whoever asks (tfs stats, metrics). Counting costs a few relaxed additions and no lock; a reader
// sees each number on its own, not all of one moment.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "client/base/ost_usage.h"
#include "trainfs/base/timer.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::client {

// Kinds of requests of the kernel; kRequestNames has their names.
enum class RequestKind : uint8_t {
  kLookup,
  kGetattr,
  kSetattr,
  kReadlink,
  kMknod,
  kMkdir,
  kSymlink,
  kLink,
  kUnlink,
  kRmdir,
  kRename,
  kCreate,
  kOpen,
  kRelease,
  kFlush,
  kFsync,
  kRead,
  kWrite,
  kFallocate,
  kOpendir,
  kReaddir,
  kReaddirplus,
  kReleasedir,
  kGetxattr,
  kSetxattr,
  kListxattr,
  kRemovexattr,
  kStatfs,
  kGetlk,
  kSetlk,
  kFlock,
  kOther,
};
inline constexpr size_t kRequestKinds = static_cast<size_t>(RequestKind::kOther) + 1;
extern const std::array<std::string_view, kRequestKinds> kRequestNames;

// Kinds of calls to the MDS; kMdsCallNames has their names.
enum class MdsCallKind : uint8_t {
  // A change has its index in ClientOperation.
  kAccessed = std::ranges::find(kClientOperationNames, AccessedOp::kName) -
              kClientOperationNames.begin(),
  // Questions.
  kLookup = kClientOperationNames.size(),
  kGetattr,
  kReaddir,
  kOpen,
  kRelease,
  kInstantiate,
  kReadlink,
  kRead,
  kGetxattr,
  kListxattr,
  kStatfs,
  kLock,
  kUnlock,
  kTestLock,
  // Asynchronous directory operations.
  kHold,
  kBatch,
  kOther,
};
inline constexpr size_t kMdsCallKinds = static_cast<size_t>(MdsCallKind::kOther) + 1;
extern const std::array<std::string_view, kMdsCallKinds> kMdsCallNames;

// Why a read went to another copy; kReadMoveNames has the names.
enum class ReadMove : uint8_t { kError, kChecksum, kRefused, kConnection, kSlow };
inline constexpr std::array<std::string_view, 5> kReadMoveNames = {"error", "checksum", "refused",
                                                                   "connection", "slow"};

struct Statistics {
  std::chrono::system_clock::time_point since = std::chrono::system_clock::now();
  std::array<Timer, kRequestKinds> requests;   // of the kernel, until they are answered
  std::array<Timer, kBulkOpsEnd> osts;         // what OSTs have answered, by BulkOp
  std::array<Timer, kMdsCallKinds> mds;        // calls to the MDS, until they are answered
  Timer mdsQuestions, mdsChanges;              // the same, together
  std::atomic<uint64_t> mdsResent{0};          // times that one of them was sent again
  std::atomic<uint64_t> lockWaits{0};          // requests for locks that wait, at present
  std::atomic<uint64_t> mdsConnections{0};     // times that a session was opened or resumed
  std::atomic<uint64_t> recalls{0};            // times that the MDS has asked for something back
  std::atomic<uint64_t> lostChanges{0};        // see LossLedger
  std::atomic<uint64_t> invariantViolations{0};  // see invariants.h
  std::atomic<uint64_t> allNamesForgotten{0};  // times that the kernel had to forget every name
  std::atomic<uint64_t> namesFromTable{0};     // lookups that the entry table has answered
  std::atomic<uint64_t> bytesReadLocally{0};   // of OSTs on this machine, without their OSS
  std::atomic<uint64_t> bytesReadAhead{0};     // before the kernel has asked for them
  std::atomic<uint64_t> bytesFoundAhead{0};    // of those, that it did ask for
  std::atomic<uint64_t> bytesStreamed{0};      // that streamed handles have requested
  std::atomic<uint64_t> dataFrames{0};         // requests to OSTs
  std::atomic<uint64_t> dataRerouted{0};       // times that one of them was sent again
  std::atomic<uint64_t> dataConnections{0};    // sockets to OSSs, at present
  std::atomic<uint64_t> dataRefused{0};        // connections that an OSS refused at its limit
  std::atomic<uint64_t> readsReferred{0};      // reads that a replica referred to the chain's head
  std::atomic<uint64_t> changesToNewHead{0};   // writes, punches and syncs resent to a new head
  std::array<std::atomic<uint64_t>, kReadMoveNames.size()> readsMoved{};  // by ReadMove
  std::atomic<uint64_t> parityFetchedBytes{0};  // read from fragments, healthy or not
  std::atomic<uint64_t> parityDecodedBytes{0};  // computed from other fragments
  // Read from an OST on this node, on another node of its rack, or elsewhere.
  std::atomic<uint64_t> bytesNodeLocal{0}, bytesRackLocal{0}, bytesRemote{0};
  std::atomic<uint64_t> memoryCacheBytes{0}, memoryCacheLimitBytes{0};  // at present
  std::atomic<uint64_t> memoryCacheHitBytes{0}, memoryCacheReclaimedBytes{0};
  std::atomic<uint64_t> sharedBufferBytes{0};  // that are mapped at present
  std::atomic<uint64_t> sharedReadBytes{0}, sharedWrittenBytes{0};
  OstUsage byOst;

  Timer& of(RequestKind kind) { return requests[static_cast<size_t>(kind)]; }
  Timer& of(MdsCallKind kind) { return mds[static_cast<size_t>(kind)]; }
  Timer& of(BulkOp op) { return osts[static_cast<size_t>(op)]; }

  std::string text() const;  // for tfs
};

}  // namespace trainfs::client
