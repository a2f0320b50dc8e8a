// Who may make which request of buckets.capnp (docs/design/security.md). Reads only its view.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "buckets.capnp.h"
#include "mds/maintenance/trees/tree_user.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

// What a request needs.
enum class BucketRight : uint8_t {
  kRead,  // the file
  kRelease,
  kExport,
  kAdminister,  // also for a request that this program does not know
};
// Nothing: the message is malformed.
std::optional<BucketRight> rightNeededFor(std::string_view request);

// For the rights to a file. ESTALE, EINVAL, EACCES, EROFS.
Refusal checkBucketRight(const View& view, InodeId file, const TreeUser& user, BucketRight right);

// The arguments for the audit log. Nothing: the request only reads, continues an earlier one, or
// is an agent's routine work.
std::optional<std::string> describeForAudit(InodeId inode, rpc::bucket::Request::Reader request,
                                            bool isFromAgent);

}  // namespace trainfs::mds
