// Sends to each other MDT what this one has in that MDT's directories. An MDT that is down delays
// only its own shares. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <functional>
#include <set>

#include "mds/coordination/multi_mdt/totals_peer.h"
#include "mds/maintenance/policy/policy_parts.h"

namespace trainfs::mds {

class ShareSender {
 public:
  using Peers = std::function<TotalsPeer&(uint16_t mdt)>;
  ShareSender(const PolicyParts& parts, Peers peers);

  // Starts to send the changed shares. `verifies`: it also contacts the MDTs that have none.
  void start(bool verifies);

 private:
  kj::Promise<void> sendTo(uint16_t mdt);
  // Resolves to true if the other MDT then has other shares than it should.
  kj::Promise<bool> sendChanges(uint16_t mdt);
  kj::Promise<void> sendAll(uint16_t mdt);

  PolicyParts parts_;
  const Peers peers_;
  const uint16_t mdt_;
  std::set<uint16_t> sending_;
};

}  // namespace trainfs::mds
