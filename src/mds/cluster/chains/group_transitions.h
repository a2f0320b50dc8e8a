// The state table of a parity group's members (docs/design/parity.md, "Groups"). Pure functions of
// one row, as in transitions.h. Each returns whether it has changed the row, and then raises the
// epoch. An event that does not apply changes nothing.
//
// A group takes new objects only while all its members serve, and sealed fragments never change.
// So a member that is not new has missed nothing, however long it was offline.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "mds/cluster/chains/transitions.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/types.h"

namespace trainfs::mds::chains::group {

// An empty group in which all members serve. They get the fragments in their order.
ChainRow create(ChainId id, std::string pool, std::span<const Presence> members, uint64_t verifier);

// Whether the serving members can give that fragment, by copying or by decoding.
bool hasSource(const ChainRow& row, uint32_t fragment);
// The other member with the same fragment, during a member move. Null if there is none.
const ChainMember* partnerOf(const ChainRow& row, const ChainMember& member);

// The OST has registered. A serving member goes on serving, and a syncing one starts again.
bool registered(ChainRow& row, const Presence& presence);
// The member no longer serves or syncs.
bool stopped(ChainRow& row, uint32_t ost);
// The member has stopped and was declared lost, so no rebuild waits for it. If its disk is found
// after all, it serves again.
bool lost(ChainRow& row, uint32_t ost);
// The member's disk was replaced or rolled back, and the member has stopped.
bool wiped(ChainRow& row, uint32_t ost);

// An offline member that is registered serves at once. If it is new, it syncs instead, provided
// that it has a source and is not leaving.
bool admit(ChainRow& row, const Presence& presence);
// Syncing members without a source go offline: they must not finish with nothing.
bool stopSourceless(ChainRow& row);
// Applies kResynced or kResigned of `sender`, unless the report is of another epoch.
bool reported(ChainRow& row, uint32_t sender, const ChainReport& report);

// For a group that has too few fragments to rebuild any, and no member to wait for: its new members
// serve whatever their disks still have. Each stays new until it has rebuilt what it can, and has
// reported kResynced. `present`: the members that are registered.
bool serveRemains(ChainRow& row, std::span<const Presence> present);

// Starts a member move: `to` joins as a new, offline member with the fragment of `from`. If `from`
// is the target of a move itself, one of the two earlier members is removed, but never the only
// complete one.
bool beginMove(ChainRow& row, uint32_t from, uint32_t to);
// For a move whose target `ost` cannot finish: the leaving member stays, and `ost` leaves.
bool reverseMove(ChainRow& row, uint32_t ost);
// Removes a leaving member if its successor serves and is no longer new.
bool finishMove(ChainRow& row, uint32_t ost);

}  // namespace trainfs::mds::chains::group
