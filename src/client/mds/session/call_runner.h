// Sends each call of one session until it has a reply, over as many connections as that takes. A
// mutation keeps its slot and sequence number, so the MDS executes it once. mds_client.h has the
// failure rules. Owned by an MdsSession, on the MDS thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <unordered_map>
#include <vector>

#include "client/mds/mds_call.h"
#include "client/mds/session/session_renewal.h"

namespace trainfs::client {

class CallRunner {
 public:
  CallRunner(SessionLink& link, SessionRenewal& renewal, HeldLeases& leases,
             const MdsClientOptions& options, MdsEvents& events, kj::Timer& timer)
      : link_(link),
        renewal_(renewal),
        leases_(leases),
        options_(options),
        events_(events),
        timer_(timer) {}

  void submit(std::unique_ptr<MdsCall> call) { tasks_.add(run(std::move(call))); }
  MdsSlots& slots() { return slots_; }
  // The MDS may yet apply a mutation of an earlier process, whose caller gets EIO and may then look
  // for its effect. So read-only calls wait until an AccessedOp has followed it through the log.
  void noteUnsettled() { unsettled_ = true; }

  // The sequence numbers, by slot, of the creates that open their file and have no reply yet.
  const std::map<uint16_t, uint64_t>& unansweredCreates() const { return creates_; }
  bool hasMutations() const { return mutations_ != 0; }
  // Resolves when the last mutation has finished. For one waiter, and only if there are mutations.
  kj::Promise<void> afterMutations();

 private:
  kj::Promise<void> run(std::unique_ptr<MdsCall> call);
  kj::Promise<bool> comesToItsTurn(MdsCall& call);
  kj::Promise<bool> getsSlot(MdsCall& call);
  bool maySend(const MdsCall& call) const;
  kj::Promise<void> attempts(MdsCall& call);
  kj::Promise<bool> linkChangesBefore(kj::TimePoint deadline);
  kj::Promise<bool> backOff(MdsCall& call, kj::Duration delay);
  bool timeOut(MdsCall& call, bool wasSent, bool& lingering);
  kj::Duration softTimeout() const { return options_.softTimeout.count() * kj::MILLISECONDS; }

  SessionLink& link_;
  SessionRenewal& renewal_;
  HeldLeases& leases_;
  const MdsClientOptions& options_;
  MdsEvents& events_;
  kj::Timer& timer_;
  MdsSlots slots_;
  // How many mutations touch each inode that a soft mount has failed after it sent them. They may
  // still happen. So later changes of the inode wait for their outcome, or they could be undone.
  std::unordered_map<InodeId, uint32_t> givenUp_;
  std::vector<kj::Own<kj::PromiseFulfiller<void>>> awaitingOutcome_;
  std::map<uint16_t, uint64_t> creates_;
  uint32_t mutations_ = 0;  // submitted, not finished
  uint32_t refused_ = 0;    // calls that wait to be sent again
  size_t lingering_ = 0;    // calls that have failed, and are sent all the same
  kj::Own<kj::PromiseFulfiller<void>> afterMutations_;
  bool unsettled_ = false;
  kj::TaskSet tasks_{link_};  // last: a cancelled call uses the members above
};

}  // namespace trainfs::client
