// Serves the requests of buckets.capnp that list or change links and names: link, refreshed,
// unlink, scan, forget, importFiles, remove, overwrite and adopt. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include "buckets.capnp.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/multi_mdt/promised_inodes.h"
#include "mds/coordination/sessions/names_in_flight.h"
#include "mds/maintenance/buckets/releasable_scan.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/state/model/command.h"

namespace trainfs::mds {

class BucketNames {
 public:
  using Request = rpc::bucket::Request;
  using Reply = rpc::bucket::Reply;

  BucketNames(const PolicyParts& parts, NamesInFlight& names, PromisedInodes& promised)
      : parts_(parts), names_(names), promised_(promised) {}

  // Resolves to an errno, or 0; EINVAL for a request of another kind. The caller has checked the
  // rights and the feature level. It keeps both messages alive, and must not drop the promise,
  // because that would give up the recalls before the command is applied.
  kj::Promise<int> serve(SessionId session, InodeId inode, Request::Reader request,
                         Reply::Builder reply);

  ReleasableScan releasable;

 private:
  kj::Promise<int> storeLink(StoreBucketLinkOp op, Reply::Builder reply);
  kj::Promise<int> scan(std::string bucket, InodeId after, rpc::bucket::ScanList list,
                        Reply::Builder reply);
  kj::Promise<int> forget(std::string bucket, InodeId after, Reply::Builder reply);
  kj::Promise<int> importFiles(SessionId session, InodeId directory,
                               Request::ImportFiles::Reader request, Reply::Builder reply);
  kj::Promise<int> remove(SessionId session, InodeId file, Request::Remove::Reader request);
  kj::Promise<int> overwrite(Request::Overwrite::Reader request, Reply::Builder reply);
  kj::Promise<int> adopt(SessionId session, InodeId file, Request::Adopt::Reader request);

  // False: a client caches some of it, or a hold or a cross-MDT transaction has the directory.
  bool mayChange(InodeId directory, Outdated outdated, LeaseService::Claim& claim);
  kj::Promise<void> awaitChange(InodeId directory, LeaseService::Claim& claim);
  // Keeps the file for the sessions that have it open, if the command removes its last name.
  void addHolders(InodeId file, NamesInFlight::Hold& hold,
                  std::vector<std::pair<InodeId, SessionId>>& holders);

  PolicyParts parts_;
  NamesInFlight& names_;
  PromisedInodes& promised_;
};

}  // namespace trainfs::mds
