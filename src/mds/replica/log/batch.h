// Commands applied together, in one transaction of the store. Used by the log as commands come and
// by recovery as it reads them again: what is done must be the same both times.
#pragma once

#include <kj/exception.h>

#include <cstdint>
#include <optional>
#include <vector>

#include "mds/state/model/command.h"
#include "mds/state/model/log_entry.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

struct Applied {
  Outcome outcome;
  kj::Maybe<kj::Exception> failure;  // apply() threw: the command has no effect
};

// Applies the commands of the entry at that place of the log, and commits. Throws kj::Exception: of
// type OVERLOADED when the store is full, nothing has changed then; any other, and the disk
// refused.
std::vector<Applied> applyBatch(Store& store, const std::vector<const Command*>& commands,
                                const LogPosition& at);
// The same in a short transaction (Store::beginShort). Nothing if there is none, or if anything
// fails in it: nothing has changed then, and applyBatch() must do it.
std::optional<std::vector<Applied>> tryApplyShort(Store& store,
                                                  const std::vector<Command>& commands,
                                                  const LogPosition& at);
// A restarted replica signs its key from the last checkpoint, and needs that key to learn which
// entries are committed. So a change of the authorities is applied only with a checkpoint.
bool needsCheckpoint(const std::vector<Command>& commands);
// As applyBatch(), for an entry of any kind, as the log has it. True: a checkpoint must follow.
bool applyEntry(Store& store, const LogEntry& entry, uint64_t index);

}  // namespace trainfs::mds
