// apply(): the one way in which an MDT changes. Deterministic: it reads the transaction and the
// command and nothing else, so the leader, followers, replay and tests all get the same result.
#pragma once

#include "mds/state/model/command.h"
#include "mds/state/model/log_entry.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// Applies one command inside `txn`; does not commit. A failed operation (outcome.error != 0)
// changes nothing but its slot. A repeated (session, slot, sequence) changes nothing and gives the
// stored outcome; an older sequence gives ESTALE with value 1 ("end this session"), an unknown
// session ESTALE.
Outcome apply(const Command& command, Txn& txn);

// Whether the command's slot knows it, or a later one: apply() would not execute it.
bool isRepeated(const Command& command, const View& view);

// How many commands were applied, and the latest time of any since a step back: belongs into
// the same transaction as the command's effect.
void setApplied(Txn& txn, uint64_t count, Time now);
// Of the entry that was applied last; likewise.
void setPosition(Txn& txn, const LogPosition& position);
void setMembers(Txn& txn, uint64_t index, std::string_view members);  // as their entry has them

// Of a store that has not been in any log. Not 1, which libraft would take for an entry that the
// log has: an empty replica would never be given a copy.
inline constexpr LogPosition kFirstPosition{2, 1};

// The content of a new MDT: root directory (mode 0755, owned by root; MDT0 only) and format
// version. Used by mkfs, on an empty store.
void format(Txn& txn, const std::string& fsname, uint16_t mdtIndex, Time now);

// The same of a further replica of an MDT that there is: nothing, which the others are to fill.
void formatReplica(Txn& txn, const std::string& fsname, uint16_t mdtIndex, Time now);

// Both kinds of format leave the store at feature level 0. mkfs then sets the level of a new file
// system with this; afterwards only a RaiseLevelOp does.
void setFeatureLevels(Txn& txn, const FeatureLevels& levels);

// Brings a store of an older version that this program knows to the present one. `self`: the only
// replica of an MDT that has never had any.
void upgradeFormat(Store& store, const Member& self);

}  // namespace trainfs::mds
