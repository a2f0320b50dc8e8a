// libraft's record of the log's terms: one item for each term. Its interface takes one struct for
// each entry at start-up, and shortens the record only with a new snapshot. Neither suits a long
// retained log, so these functions use the struct that raft.h declares. Pure.
#pragma once

#include <kj/debug.h>

#include "mds/replica/log/retention.h"
#include "mds/replica/raft/raft_library.h"

namespace trainfs::mds {

// 0: the trail does not have that entry.
inline uint64_t trailTermOf(const raft_trail& trail, uint64_t index) {
  if (index == trail.snapshot.index) return trail.snapshot.term;
  if (index <= trail.offset) return 0;
  for (unsigned at = trail.front; at != trail.back; at = (at + 1) % trail.size)
    if (index <= trail.records[at].index) return trail.records[at].term;
  return 0;
}

// The trail was started with one entry for each term of `terms`. Gives them their real extent.
inline void widenTrail(raft_trail& trail, const LogTerms& terms) {
  if (terms.ends.empty()) return;
  KJ_REQUIRE(trail.offset + 1 + terms.ends.size() == terms.endIndex() && trail.front == 0 &&
                 trail.back >= terms.ends.size(),
             "this version of libraft records the log in an unknown way");
  // The last term already ends at the right index, or goes on.
  for (size_t i = 0; i + 1 < terms.ends.size(); ++i) trail.records[i].index = terms.ends[i].index;
  trail.offset = terms.firstIndex - 1;
}

// `firstIndex` is at most one beyond the snapshot.
inline void shortenTrail(raft_trail& trail, uint64_t firstIndex) {
  if (firstIndex <= trail.offset + 1) return;
  while (trail.front != trail.back && trail.records[trail.front].index < firstIndex)
    trail.front = (trail.front + 1) % trail.size;
  trail.offset = firstIndex - 1;
}

}  // namespace trainfs::mds
