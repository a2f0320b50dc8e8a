// The stored side of asynchronous directory operations: which session holds which directory, and
// which grants of reserved numbers (reserved_numbers.h) a hold has. Used by the operations inside
// one transaction, and read on snapshots. docs/formats/mdt.md has the records.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "mds/state/namespace/reserved_numbers.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Grants of one hold that still have unused numbers.
inline constexpr size_t kGrantsPerHoldMax = 4;

struct NumberRange {
  InodeId first;
  uint32_t count = 0;
};
// Throws if the record is corrupt.
std::vector<NumberRange> decodeHold(std::string_view bytes);

bool holdsDirectory(const View& view, SessionId session, InodeId directory);
std::vector<std::pair<SessionId, InodeId>> heldDirectories(const View& view);

// Begins or continues a hold, and reserves one number for each layout, from `first` on. EAGAIN: the
// hold has kGrantsPerHoldMax grants, and nothing was changed.
Status putHold(Txn& txn, SessionId session, InodeId directory, InodeId first,
               const std::vector<LayoutSeries>& layouts);

// The client has returned the hold, so it has written nothing under the unused numbers.
void endHold(Txn& txn, SessionId session, InodeId directory);
// The session has ended. The objects of its unused numbers become garbage, because its client may
// have written files whose creates never arrived.
void abandonHolds(Txn& txn, SessionId session);

}  // namespace trainfs::mds
