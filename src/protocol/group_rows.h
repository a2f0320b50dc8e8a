// What servers, clients and tools conclude from the public row of a parity group. Pure.
// docs/design/parity.md, "Groups".
#pragma once

#include <algorithm>

#include "trainfs/protocol/chain.h"

namespace trainfs {

// Whether a recovered MDT0 may still be waiting for the members' reports. The row then says nothing
// about their disks. Only MDT0 can tell it from that of a group whose disks were all replaced.
inline bool looksSuspended(const ChainRow& row) {
  return row.isGroup() && std::ranges::all_of(row.members, [](const ChainMember& member) {
           return member.isNew && !member.complete && !member.getsChanges();
         });
}

}  // namespace trainfs
