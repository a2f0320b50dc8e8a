// The state table of a chain's members (docs/design/replication.md). Pure functions of one row: the
// caller stores the row before anyone sees it. Each returns whether it has changed the row, and
// raises the epoch unless its comment says otherwise. An event that does not apply changes nothing.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "trainfs/protocol/chain.h"

namespace trainfs::mds::chains {

// What an OST has told MDT0 in its current registration.
struct Presence {
  uint32_t ost = 0;
  uint64_t ostVerifier = 0;
  uint64_t incarnation = 0;  // differs after each start of its OSS
};

// An empty chain in which all members serve. They must all be registered. `verifier`: random.
ChainRow create(ChainId id, std::string pool, std::span<const Presence> members, uint64_t verifier);

// The OST has registered. The caller stores the result before it grants the lease.
bool registered(ChainRow& row, const Presence& presence);

// The member no longer serves: its lease is over, or it has said so. A syncing member answers no
// reads, so it may be dropped at any time.
bool stopped(ChainRow& row, uint32_t ost);

// The member's disk was replaced, rolled back or declared lost, and the member has stopped. The
// caller stores the result before it accepts the registration of that disk.
bool wiped(ChainRow& row, uint32_t ost);

// An offline member that is registered starts to catch up, if there is a head.
bool admit(ChainRow& row, const Presence& presence);

// Gives a chain without a head this registered member as its head, if it is `last`, or if it is
// complete and either no member is `last` or `awaitedLast` says that it had a lease term to return.
// In the second case the chain takes `newVerifier`, which must differ from its own unless the
// member is known to have all unsynced writes.
bool revive(ChainRow& row, const Presence& presence, bool awaitedLast, uint64_t newVerifier);

// `tfs chain force`: this registered member becomes the head of a chain without one, whatever it
// has missed. All others must be copied again.
bool force(ChainRow& row, const Presence& presence, uint64_t newVerifier);

// Applies a report of `sender`, unless it is of another epoch. kActivate keeps the epoch. The
// caller decides about kUnreachable itself, with askToResign().
bool reported(ChainRow& row, uint32_t sender, const ChainReport& report);

// Drops a syncing member, or asks a serving one to resign, which keeps the epoch. The only serving
// member stays.
bool askToResign(ChainRow& row, uint32_t ost);

// Starts a member move: `to` joins as a new, offline member, and `from` leaves once enough others
// serve. If `from` has never served, it leaves at once.
bool beginMove(ChainRow& row, uint32_t from, uint32_t to);

// For a move that cannot finish because `ost` is offline: a leaving member that serves stays after
// all, and `ost` leaves instead.
bool reverseMove(ChainRow& row, uint32_t ost);

// Continues member moves. A leaving member that serves is first asked to resign; after that the
// caller must not admit it again. Call this before admit().
bool finishMoves(ChainRow& row);

}  // namespace trainfs::mds::chains
