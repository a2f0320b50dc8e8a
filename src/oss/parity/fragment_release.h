// Whether an OST may delete a fragment that the row no longer gives it. Belongs to the
// worker's reactor. docs/design/parity.md#former-members.
#pragma once

#include "base/task.h"
#include "oss/parity/group_member.h"
#include "oss/store/chain_board.h"
#include "trainfs/types.h"

namespace trainfs::oss {

// True only if the present holder confirms that it has the fragment intact, or the serving members
// confirm that the object is gone. The references outlive the call.
Task<bool> mayReleaseFragment(GroupMember& member, ChainEpoch& epoch, ObjectId fragment);

// No rebuild restores the marks that the index of a former member has lost, so its fragments would
// stay for ever. This marks those whose objects the members list. False: try again later.
Task<bool> restoreFragmentMarks(GroupMember& member, ChainEpoch& epoch);

}  // namespace trainfs::oss
