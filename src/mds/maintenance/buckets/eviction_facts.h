// What an agent needs to choose files for a release: which are in use, how much space each would
// free, and how much a restore lacks. See "Eviction" in docs/design/buckets.md. Owned by the MDS
// event loop.
#pragma once

#include <kj/async.h>

#include <string>

#include "buckets.capnp.h"
#include "mds/base/condition.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class TierService;

class EvictionFacts {
 public:
  EvictionFacts(const PolicyParts& parts, TierService& tiers);

  // Completes a page of releasable files. The caller keeps the message alive.
  kj::Promise<void> describe(std::string pool, capnp::List<rpc::bucket::File>::Builder files);
  // Sets `fit`, unless the file has data or the space of the OSTs is not known yet.
  void describeFit(InodeId inode, rpc::bucket::Reply::Builder reply) const;

  void linksChanged() { linksChanged_.notify(); }

 private:
  kj::Promise<void> followLinks();

  PolicyParts parts_;
  TierService& tiers_;
  Condition linksChanged_;
};

}  // namespace trainfs::mds
