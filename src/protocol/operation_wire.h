// A client's operations and batched changes as Cap'n Proto messages (mds.capnp). What the leader
// chooses is not transmitted. Pure.
#pragma once

#include <vector>

#include "mds.capnp.h"
#include "trainfs/protocol/batch.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/result.h"

namespace trainfs::wire {

// Limits beside those in types.h. A decoder refuses more before it copies anything.
inline constexpr size_t kKeepOpenMax = 65536;
inline constexpr size_t kLayoutTextBytesMax = 256 * kKiB;
inline constexpr size_t kExistsMax = kComponentsMax * kStripesMax;

inline void encodeTime(Time time, rpc::Time::Builder out) {
  out.setSeconds(time.seconds);
  out.setNanoseconds(time.nanoseconds);
}
inline Time decodeTime(rpc::Time::Reader in) {
  return {in.getSeconds(), in.getNanoseconds()};
}

void encodeOperation(const ClientOperation& op, rpc::Operation::Builder out);
// Fails if a field is too long. Throws for an operation of a newer protocol.
Result<ClientOperation> decodeOperation(rpc::Operation::Reader in);

void encodeReport(const ReportOp& op, rpc::Report::Builder out);
Result<ReportOp> decodeReport(rpc::Report::Reader in);  // E2BIG

void encodeChange(const BatchedChange& change, rpc::BatchedChange::Builder out);
// Throws for a list that exceeds the limits of the protocol.
std::vector<BatchedChange> decodeChanges(capnp::List<rpc::BatchedChange>::Reader in);

}  // namespace trainfs::wire
