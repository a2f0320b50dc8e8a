// What one MDT does of a change that several have a part in. A part says how things were when the
// change was planned: as long as they are still so it can be done, and the MDT that promises it
// keeps them so. Used by the operations inside one transaction; the writer's thread.
#pragma once

#include <set>

#include "mds/state/model/command.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// As an errno, from one MDT to the other and within: plan the change anew.
inline constexpr int kPlanAnew = ERESTART;

// Stands among them for the right to move a directory to another one; MDT0 has it.
inline constexpr InodeId kMovesOfDirectories = kNoInode;
// Inodes that nobody else may change names in or of, from the promise on until the part is done.
std::set<InodeId> inodesIn(const Parts& parts);

// What other MDTs have sent or told is in them. Before they get into the log, where they could
// never be carried out: throws kj::Exception at what no store could have.
void requireWellFormed(const Parts& parts);
void requireWellFormed(const NewInodePart& part);

// kPlanAnew: something is not as the parts say. EDQUOT.
Status checkParts(const Parts& parts, const Command& command, const View& view);
// Cannot fail if checkParts() would not. Holders: see UnlinkOp.
void carryOut(const Parts& parts, const Holders& holders, Txn& txn, Time now);

}  // namespace trainfs::mds
