// Which OST replies to the MDS for the objects of a chain. A chain of one OST is its own head.
// A parity group has no head: the MDS calls each of its members.
// Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Where a call for a chain goes. The call is valid for as long as isCurrentHead() is true.
struct ChainHead {
  ChainId chain;
  uint32_t epoch = 0;  // 0: the call concerns only that OST
  uint32_t ost = 0;
  uint64_t registration = 0;

  // Sets the chain and epoch of an OssControl request.
  template <typename Request>
  void address(Request& request) const {
    if (epoch == 0) return;
    request.setChain(chain.value);
    request.setEpoch(epoch);
  }
  friend bool operator==(const ChainHead&, const ChainHead&) = default;
};

// Nothing if the chain has no head or the head is not active, and for a parity group.
std::optional<ChainHead> headOf(const OstTable& osts, ChainId chain);
// Of a parity group: each active member that serves or syncs, with the row's epoch. The row says
// which fragment it has. Of any other chain: its head, if headOf() has one.
std::vector<ChainHead> membersToCall(const OstTable& osts, ChainId chain);
// Whether headOf() or membersToCall() still returns it.
bool isCurrentHead(const OstTable& osts, const ChainHead& head);
// For a head that one of these has returned in this turn of the event loop.
rpc::OssControl::Client controlOf(OstTable& osts, const ChainHead& head);

// An operator has declared every member lost.
bool isChainLost(const OstTable& osts, ChainId chain);
// The chain has no active head and none is expected shortly. A lost chain is not down.
// A parity group is down if too few fragments for a read are available or expected shortly.
bool isChainDown(const OstTable& osts, ChainId chain);
// A change can be expected to finish without waiting for a member's lease to expire.
// In a parity group, every member that is not lost can destroy its fragments now.
bool takesChanges(const OstTable& osts, ChainId chain);

// Resolves when the functions above may return something else for the chain.
kj::Promise<void> headChanged(OstTable& osts, ChainId chain);
// Resolves when the head's registration is over or the chain has another epoch.
kj::Promise<void> headReplaced(OstTable& osts, ChainHead head);

// The call's result, or DISCONNECTED as soon as the head is replaced.
template <typename T>
kj::Promise<T> whileHead(OstTable& osts, const ChainHead& head, kj::Promise<T> call) {
  return call.exclusiveJoin(headReplaced(osts, head).then([]() -> kj::Promise<T> {
    return KJ_EXCEPTION(DISCONNECTED, "the OST's registration or the chain's epoch has changed");
  }));
}

// For messages: "OST 3" or "chain 3-17".
std::string describeChain(ChainId chain);

}  // namespace trainfs::mds
