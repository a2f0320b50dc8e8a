// What servers, clients and tools conclude from the public row of a parity group. Pure.
// docs/design/parity.md, "Groups".
#pragma once

#include <algorithm>
#include <bitset>
#include <functional>

#include "trainfs/protocol/chain.h"
#include "trainfs/types.h"

namespace trainfs {

using FragmentSet = std::bitset<kFragmentsMax>;

// The fragments of the holders for which `counts` is true. During a member move, two members have
// the same fragment. All members of a replicated chain have fragment 0.
template <typename Holders, typename Predicate>
FragmentSet fragmentsAmong(const Holders& holders, const Predicate& counts) {
  FragmentSet fragments;
  for (const auto& holder : holders)
    if (std::invoke(counts, holder)) fragments.set(holder.fragment);
  return fragments;
}

// Whether these fragments give the data of a group, or include a copy of a replicated chain.
inline bool areEnoughFor(ChainId chain, FragmentSet fragments) {
  return fragments.count() >= (isParityGroup(chain) ? codeOf(chain).data : 1U);
}

// Whether a recovered MDT0 may still be waiting for the members' reports. The row then says nothing
// about their disks. Only MDT0 can tell it from that of a group whose disks were all replaced.
inline bool looksSuspended(const ChainRow& row) {
  return row.isGroup() && std::ranges::all_of(row.members, [](const ChainMember& member) {
           return member.isNew && !member.complete && !member.getsChanges();
         });
}

}  // namespace trainfs
