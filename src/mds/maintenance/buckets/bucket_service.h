// Session.bucketCall in mds.capnp: checks the caller and the request, and passes it on to the
// service for it. See docs/design/buckets.md. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <memory>
#include <string>

#include "mds/maintenance/buckets/bucket_names.h"
#include "mds/maintenance/buckets/eviction_facts.h"
#include "mds/maintenance/buckets/request_rights.h"
#include "mds/maintenance/buckets/task_service.h"
#include "mds/maintenance/buckets/transfer_service.h"

namespace trainfs::mds {

class BucketService {
 public:
  using Call = capnp::CallContext<rpc::Session::BucketCallParams, rpc::Session::BucketCallResults>;
  using Request = rpc::bucket::Request;
  using Reply = rpc::bucket::Reply;

  static constexpr size_t kRequestBytesMax = 8 * kMiB;
  // Requests that wait for the log, the disk or a recall. Further ones get OVERLOADED.
  static constexpr size_t kPendingMax = 16 << 10, kPendingBytesMax = 256 * kMiB;

  BucketService(const PolicyParts& parts, NamesInFlight& names, PromisedInodes& promised,
                TierService& tiers, Statistics& statistics);

  bool isActive() const;
  // For a restricted key, the caller has checked what the key allows. The promise may be dropped.
  kj::Promise<void> serve(std::shared_ptr<Session> session, Call call);
  // The reply to `status`.
  void describe(Reply::Builder reply) const;

  TaskService tasks;
  TransferService transfers;

 private:
  struct Exchange;

  // These give an errno, or 0.
  kj::Promise<int> admit(std::shared_ptr<Exchange> exchange, BucketRight right, Identity caller);
  kj::Promise<int> administer(std::shared_ptr<Exchange> exchange);
  kj::Promise<int> runToEnd(std::shared_ptr<Exchange> exchange);
  kj::Promise<int> change(std::shared_ptr<Exchange> exchange);
  int deny(Exchange& exchange, const Refusal& refusal);

  PolicyParts parts_;
  Statistics& statistics_;
  EvictionFacts eviction_;
  BucketNames names_;
  size_t pending_ = 0, pendingBytes_ = 0;
};

}  // namespace trainfs::mds
