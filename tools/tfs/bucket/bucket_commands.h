// The subcommands of `tfs bucket`. They return the exit status, or throw Failure.
#pragma once

#include <string>
#include <vector>

#include "buckets.capnp.h"

namespace trainfs::tfs {

inline constexpr const char* kBucketCommand = "bucket";

struct BucketOptions {
  bool json = false, quiet = false, verbose = false;
  bool merges = false;                     // link
  bool scans = false, listsDirty = false;  // status
  bool loads = false, drops = false;       // unlink
  bool forces = false;                     // load and unlink
};

using BucketWords = std::vector<std::string>;

int linkBucket(const std::string& directory, const std::string& name, const BucketOptions& options);
// `words` are DIR, or NAME and optionally a file system.
int refreshBucket(const BucketWords& words, const BucketOptions& options);
int unlinkBucket(const BucketWords& words, const BucketOptions& options);
// The same, but they may also name only a file system.
int showBuckets(const BucketWords& words, const BucketOptions& options);

// load, release and export.
int transferTrees(rpc::bucket::TaskKind kind, const BucketWords& paths,
                  const BucketOptions& options);

}  // namespace trainfs::tfs
