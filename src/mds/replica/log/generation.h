// The generation of an MDT, and the step that starts a new one on a single replica. The generation
// is the upper half of the Raft term, so every replica stores it and older programs preserve it.
// docs/design/identity.md.
#pragma once

#include <cstdint>

#include "mds/state/model/log_entry.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class Journal;

constexpr uint64_t generationOfTerm(uint64_t term) {
  return term >> 32;
}

constexpr uint64_t firstTermOf(uint64_t generation) {
  return generation << 32;
}

// Sessions with a lower ID date from before that generation.
constexpr SessionId firstSessionOf(uint16_t mdt, uint64_t generation) {
  return {(uint64_t{mdt} << 48) | (generation << 16)};
}

// Returns the row that stands for a chain until its members have reported the real one.
using SuspendChain = ChainRow (*)(ChainRow);

struct NewGeneration {
  uint64_t generation = 0;
  uint64_t lastIndex = 0;  // of the log that the replica had
  Time lastMutation;
  Members formerMembers;  // without this replica
  size_t sessions = 0;
};

// The replicas of the MDT according to the last entry of the log.
Members latestMembers(Journal& journal);

// Applies the whole log, and makes `self` the only replica. The journal must hold metadata and have
// no writer. Durable when it returns; after a crash it can be run again. Throws kj::Exception if
// the disk is full or fails.
NewGeneration startGeneration(Journal& journal, const Member& self, Time now, SuspendChain suspend);

}  // namespace trainfs::mds
