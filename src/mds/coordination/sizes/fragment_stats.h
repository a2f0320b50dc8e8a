// Asks the members of a parity group which fragments they have. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <string>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/coordination/sizes/glimpse.h"
#include "trainfs/protocol/chain.h"

namespace trainfs::mds {

// For a member's reply: empty if the fragment is sealed and has its exact length. Otherwise words
// such as "is missing". `objectBytes` is the length of the whole object.
std::string flawOfFragment(const Glimpse::Found& fragment, ParityCode code, uint64_t objectBytes);

// As isChainLost(), but for a parity group it is enough that more fragments are lost than the code
// can replace.
bool isDataLost(const OstTable& osts, ChainId chain);

struct MemberFragments {
  uint32_t ost = 0, fragment = 0;
  std::vector<Glimpse::Found> found = {};  // in the order of the objects; empty without a reply
};
// One result for each serving member. `objects` are whole IDs, and there is at least one.
kj::Promise<std::vector<MemberFragments>> statFragments(OstTable& osts, kj::Timer& timer,
                                                        ChainRow group,
                                                        std::vector<ObjectId> objects,
                                                        kj::Duration timeout);

}  // namespace trainfs::mds
