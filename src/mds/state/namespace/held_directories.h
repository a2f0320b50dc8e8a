// The stored side of asynchronous directory operations: which session holds which directory, and
// which inode numbers and layouts are reserved for its new files. Used by the operations inside one
// transaction, and read on snapshots. docs/formats/mdt.md has the records.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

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
// The decoders throw if the record is corrupt.
std::vector<NumberRange> decodeHold(std::string_view bytes);

// The client may write the objects of this layout before the MDS learns of the file.
struct Reservation {
  SessionId session;
  InodeId directory;
  Layout layout;
};
Reservation decodeReservation(std::string_view bytes);
std::optional<Reservation> findReservation(const View& view, InodeId inode);

bool holdsDirectory(const View& view, SessionId session, InodeId directory);
std::vector<std::pair<SessionId, InodeId>> heldDirectories(const View& view);

// Begins or continues a hold, and reserves one number for each layout, from `first` on. EAGAIN: the
// hold has kGrantsPerHoldMax grants, and nothing was changed.
Status putHold(Txn& txn, SessionId session, InodeId directory, InodeId first,
               const std::vector<Layout>& layouts);

// The client has returned the hold, so it has written nothing under the unused numbers.
void endHold(Txn& txn, SessionId session, InodeId directory);
// The session has ended. The objects of its unused numbers become garbage, because its client may
// have written files whose creates never arrived.
void abandonHolds(Txn& txn, SessionId session);

}  // namespace trainfs::mds
