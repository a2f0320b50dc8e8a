// The MDS calls about S3 buckets; mds.capnp describes them. They take no request slot, and are sent
// again after a failover. Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "client/base/arrived_data.h"
#include "client/mds/mds_client.h"

namespace trainfs::client {

// Both replies have the MDS's errno. The answer itself fails only if no MDS has replied.

struct BucketReply {
  int error = 0;
  std::string message;  // a Reply of buckets.capnp, see bucket_message.h
};
// It opens a session with `mdt` if there is none. The cluster map must list that MDT.
void bucketCall(MdsClient& mds, uint16_t mdt, InodeId inode, Identity caller, std::string request,
                Answer<BucketReply> answer);

// It is a Node, so that the session takes its grants. With an error, that part is empty.
struct RestoreReply : Node {
  int error = 0;
  std::string message = {};
  uint64_t task = 0;
  ArrivedPtr arrived = nullptr;
  uint64_t arrivedGrant = 0;
};
void requestRestore(MdsClient& mds, InodeId inode, uint64_t task,
                    std::optional<uint64_t> offsetBytes, Answer<RestoreReply> answer);

}  // namespace trainfs::client
