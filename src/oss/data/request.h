// One bulk request from its frame to its reply. Belongs to the data worker that received it.
#pragma once

#include <chrono>
#include <memory>
#include <variant>
#include <vector>

#include "oss/chain/replicas.h"
#include "oss/loop/buffer_pool.h"
#include "oss/parity/groups.h"
#include "oss/store/object_store.h"
#include "oss/store/space_gauge.h"
#include "oss/store/trash_requests.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

class Channel;

// The index of the OST that a frame is for.
inline uint32_t ostOf(const BulkHeader& header) {
  return header.version == kBulkVersionShared ? header.ost : header.chain;
}

// Also true for a fragment.
inline bool isForReplica(const BulkHeader& header) {
  return header.version == kBulkVersionShared && isReplicated({header.chain});
}

inline bool isForFragment(const BulkHeader& header) {
  return header.version == kBulkVersionShared && isParityGroup({header.chain});
}

// The status for an error of ObjectStore or Replicas that is not the application's; else kIoError.
BulkStatus statusOfError(int error, bool replicated);

struct Request {
  BulkHeader header;
  std::vector<BulkExtent> extents;
  std::vector<uint64_t> sums;  // of a write's payload
  BufferPool::Buffer buffer;   // a write's payload; room for what a read reads
  uint32_t ost = 0;            // counts the OSTs of this process
  Admission admission;
  uint64_t lastGrantEra = UINT64_MAX;  // in which its grants allow it
  bool encrypted = false;                          // its connection is
  std::chrono::steady_clock::time_point received;  // less what it waited for its buffer
  std::chrono::nanoseconds stored{0};              // in the object store
  bool hasSpace = false;                           // a space grant covers this write
  bool isHot = false;                              // the reply to this read has kExtentHot

  bool keepsReserve() const;  // some extent has kExtentKeepReserve
  bool isChange() const {
    return header.op == BulkOp::kWrite || header.op == BulkOp::kPunch ||
           header.op == BulkOp::kSync || header.op == BulkOp::kClone;
  }

  // Bytes of buffer that the request needs, known from its checked head.
  static size_t bufferBytes(const BulkHeader& header, std::span<const BulkExtent> extents);
};

// A frame on its way out. What is memory of `payload` is in `buffer`.
struct Reply {
  std::vector<std::byte> head;
  std::vector<std::variant<std::span<const std::byte>, CachedRange>> payload;
  BufferPool::Buffer buffer;
  size_t charge = 0;                 // what its request takes of its channel's share of the buffers
  std::shared_ptr<Channel> channel;  // null if nothing is charged
};

// Answers `request` with a status and nothing else.
Reply refuse(const BulkHeader& request, BulkStatus status, uint16_t errorCode = 0);

// Runs an admitted request (not a hello or reservation) against the objects of its OST. The
// reply's payload may be in the request's buffer, which stays with the request.
Task<Reply> perform(Reactor& reactor, ObjectStore& store, Replicas& replicas, Groups& groups,
                    SpaceGauge& space, TrashRequests& trash, const std::string& ostName,
                    Request& request);

}  // namespace trainfs::oss
