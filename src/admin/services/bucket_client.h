// The requests of buckets.capnp as tfs and the health checks send them, and the status of the
// buckets on all MDTs.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "trainfs/protocol/bucket_message.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

inline constexpr const char* kBucketAgentAdvice =
    "start trainfs-bucket-agent with that bucket in its configuration; see "
    "trainfs-bucket-agent(8)";
// How long agents may need to find a new leader.
inline constexpr uint32_t kAgentsReturnSeconds = 10;

using FillBucketRequest = std::function<void(rpc::bucket::Request::Builder)>;
std::string encodeBucketRequest(const FillBucketRequest& fill);

class BucketReply {
 public:
  explicit BucketReply(int error, std::string_view bytes = {}) : error_(error), message_(bytes) {}

  int error() const { return error_; }
  // Valid as long as this object.
  rpc::bucket::Reply::Reader get() const { return message_.get(); }
  // The reply's message, or else what the errno means.
  std::string errorText() const;

 private:
  int error_;
  BucketMessage<rpc::bucket::Reply> message_;
};

// Sends requests for one inode, and blocks.
using BucketChannel = std::function<BucketReply(const FillBucketRequest&)>;

// See Link in buckets.capnp.
struct LinkedBucket {
  std::string bucket;
  InodeId directory;
  std::string source = {};
  std::string endpoint = {};
  bool versioned = false;
  int64_t refreshedSeconds = 0;
  uint64_t conflicts = 0, skipped = 0;
  bool isRemoved = false;  // its directory; only if the caller has checked that
};

// One bucket, summed over the MDTs. See Status in buckets.capnp.
struct BucketActivity {
  std::map<std::string, std::string> agents;  // by name: its problem, or an empty string
  std::vector<uint16_t> servedMdts;           // that an agent with this bucket has called
  uint64_t queued = 0, running = 0, blockedFiles = 0, failures = 0;
  uint32_t longestWaitSeconds = 0;
  std::string lastFailure, lastCorruption;
  int64_t lastFailureSeconds = 0, lastCorruptionSeconds = 0;
};

struct BucketSurvey {
  std::vector<LinkedBucket> links;
  std::map<std::string, BucketActivity> buckets;  // linked, offered or needed; by name
  uint64_t unassignedExports = 0;                 // of files that have no origin yet
  std::map<uint16_t, uint32_t> leadingSeconds;    // of the MDTs that have replied

  // Adds the reply of one MDT to `status`.
  void add(uint16_t mdt, rpc::bucket::Reply::Reader reply);
  const LinkedBucket* linkOf(const std::string& bucket) const;
};

// Adds the status of one MDT, and marks the links whose directory it has lost. Start with MDT0. It
// opens no session, takes a bounded time, and needs the rights of an administrator.
Failure surveyBuckets(const Mount& mdt, BucketSurvey& survey);

}  // namespace trainfs::tfs
