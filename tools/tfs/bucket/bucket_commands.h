// The subcommands of `tfs bucket`. They return the exit status, or throw Failure.
#pragma once

#include <string>

#include "buckets.capnp.h"
#include "tfs/bucket/bucket_admin.h"

namespace trainfs::tfs {

struct BucketOptions {
  bool json = false, quiet = false, verbose = false;
  bool merges = false;                     // link
  bool scans = false, listsDirty = false;  // status
  bool loads = false, drops = false;       // unlink
  bool forces = false;                     // link, refresh, load and unlink
};

int linkBucket(const std::string& directory, const std::string& name, const BucketOptions& options);
int refreshBucket(const BucketChoice& choice, const BucketOptions& options);
int unlinkBucket(const BucketChoice& choice, const BucketOptions& options);
// The choice may also be only a file system.
int showBuckets(const BucketChoice& choice, const BucketOptions& options);

// load, release and export.
int transferTrees(rpc::bucket::TaskKind kind, const BucketWords& paths,
                  const BucketOptions& options);

}  // namespace trainfs::tfs
