// Decides what a reply means for its request: success, an error, or another attempt, possibly at
// another member of a replicated chain. No I/O. The thread that holds the request calls it.
#pragma once

#include <chrono>
#include <optional>

#include "client/oss/connection/channel_state.h"
#include "client/oss/replica_table.h"
#include "client/oss/reply_buffer.h"
#include "client/transport/bulk_keys.h"

namespace trainfs::client {

// A write whose checksums the server finds wrong this often was changed in our memory: EIO.
inline constexpr uint32_t kBadWritesMax = 4;
// A read whose checksums are wrong is read this often in all.
inline constexpr uint32_t kBadReadsMax = 2;

struct ReplyOutcome {
  int error = 0;
  bool again = false;
  bool needsGrant = false;  // the request returns to its channel's queue
  bool congested = false;   // the channel must reserve buffers for its writes
  std::chrono::milliseconds delay{0};
};

class ReplyRules {
 public:
  ReplyRules(ReplicaTable& replicas, const ConnectionName& name)
      : replicas_(replicas), name_(name) {}

  // kOk for anything but a read: stores the results in the request's operation.
  static void takeResults(Request& request, const ReplyHead& reply);
  // kOk for a read whose payload has arrived: verifies it, and fills holes with zeros.
  ReplyOutcome afterRead(Request& request, const ReplyHead& reply);
  // kDenied. `renewed`: the client has a newer session than the request had.
  static ReplyOutcome afterDenial(const Request& request, const SocketSecurity& security,
                                  bool canFetchGrants, bool renewed);
  // Any other status but kStaleSession.
  ReplyOutcome afterRefusal(Request& request, const BulkHeader& header);

 private:
  std::optional<ReplyOutcome> refusedByMember(Request& request, const BulkHeader& header);
  ReplyOutcome afterFragmentRead(Request& request, const ReplyHead& reply);
  std::optional<ReplyOutcome> refusedByHolder(Request& request, const BulkHeader& header);
  ReplyOutcome moveRead(Request& request, ReadMove reason, int error);

  ReplicaTable& replicas_;
  const ConnectionName& name_;
};

}  // namespace trainfs::client
