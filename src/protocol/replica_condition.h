// What a replica of an MDT reports about its own storage. docs/design/damaged-replicas.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace trainfs {

// The exception of a request that needs a damaged page of an MDT's only replica begins with this.
// Resending the request cannot help, so the client fails it with EIO.
inline constexpr std::string_view kOnlyReplicaDamaged = "the only replica of the MDT is damaged";

// The numbers are part of the protocol.
enum class ReplicaFault : uint8_t {
  kNone = 0,
  kDamaged = 1,     // it replaces its store with a copy, unless it is the only replica
  kIncomplete = 2,  // it may have lost log entries, so its vote is restricted
  kForked = 3,      // it has committed entries that the leader lacks, and takes no part
  kDiverged = 4,    // from the leader: the stores differ, and no majority agrees
};

struct ReplicaCondition {
  ReplicaFault fault = ReplicaFault::kNone;
  std::string detail;
  bool isFull = false;                          // its store uses its reserve
  uint64_t storeBytes = 0, availableBytes = 0;  // storeBytes 0: both are unknown
};

// `out` and `in` are of rpc::ReplicaCondition.
void encodeReplicaCondition(const ReplicaCondition& condition, auto out) {
  out.setFault(static_cast<uint8_t>(condition.fault));
  out.setDetail(condition.detail);
  out.setFull(condition.isFull);
  out.setStoreBytes(condition.storeBytes);
  out.setAvailableBytes(condition.availableBytes);
}

ReplicaCondition decodeReplicaCondition(auto in) {
  return {.fault = static_cast<ReplicaFault>(in.getFault()),
          .detail = in.getDetail().cStr(),
          .isFull = in.getFull(),
          .storeBytes = in.getStoreBytes(),
          .availableBytes = in.getAvailableBytes()};
}

}  // namespace trainfs
