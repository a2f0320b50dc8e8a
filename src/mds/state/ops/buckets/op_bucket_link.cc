// The beginning and the end of a link between a directory and a bucket.
#include "mds/state/namespace/buckets/imports.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const StoreBucketLinkOp& op, const Command& /*command*/, Txn& txn) {
  const auto key = bucketLinkKey(op.link.bucket);
  if (op.link.directory == kNoInode) {
    txn.erase(key);
    return Outcome{};
  }
  const auto links = bucketLinks(txn);
  auto stored = op.link;
  bool exists = false;
  for (const auto& link : links) {
    const bool isSameBucket = link.bucket == op.link.bucket;
    if (isSameBucket != (link.directory == op.link.directory))
      return Errno(op.mustExist ? ENOENT : EEXIST);
    exists = exists || isSameBucket;
    // A refresh can overlap a `link` to another store.
    if (isSameBucket && op.mustExist && hasSafeBuckets(txn)) {
      stored.source = link.source;
      if (!link.endpoint.empty()) stored.endpoint = link.endpoint;
    }
  }
  if (!exists && op.mustExist) return Errno(ENOENT);
  if (!exists && links.size() >= kBucketLinksMax) return Errno(E2BIG);
  txn.put(key, encodeBucketLink(stored));
  return Outcome{};
}

Result<Outcome> run(const ForgetOriginsOp& op, const Command& /*command*/, Txn& txn) {
  for (const InodeId inode : op.files) {
    const auto record = findOrigin(txn, inode);
    const auto file = findIntactInode(txn, inode);
    if (record && record->origin.bucket == op.bucket && file && !isReleased(*file))
      eraseOrigin(txn, inode);
  }
  return Outcome{};
}

}  // namespace trainfs::mds
