// Moves in the store: the target layouts that movers are filling, and the layout generations that
// they have used up. See docs/design/relocation.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "mds/state/model/records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// In progress on one MDT, with the interrupted ones. Migrations cannot use up the writers' share.
inline constexpr size_t kMovesMax = 4096, kMovesWithUnsharingMax = 2 * kMovesMax;

struct MoveRecord {
  SessionId session;  // of the mover
  uint64_t token = 0;
  // The source's layout generation and Attributes::settings when the move began.
  uint32_t generation = 0;
  uint64_t settings = 0;
  Layout target;
};
MoveRecord decodeMove(InodeId inode, std::string_view bytes);  // throws if it is corrupt

std::optional<MoveRecord> findMove(const View& view, InodeId inode);
// The same, but only if it is this mover's.
std::optional<MoveRecord> findMove(const View& view, InodeId inode, SessionId session,
                                   uint64_t token);
void putMove(Txn& txn, InodeId inode, const MoveRecord& move);

// The move can never be committed. Its target stays reserved until its mover ends it.
void interruptMove(Txn& txn, InodeId inode, const MoveRecord& move);
std::optional<MoveRecord> findInterruptedMove(const View& view, InodeId inode, SessionId session,
                                              uint64_t token);
// A mover may be writing the object, also one that was interrupted.
bool isMoveTarget(const View& view, const ObjectId& object);

// False: the file was truncated or got another layout, so the target can never be installed.
bool isMoveValid(const MoveRecord& move, const InodeRecord& file);

// Makes the target garbage. Its mover must have finished its writes, or have been fenced.
void abandonMove(Txn& txn, InodeId inode, const MoveRecord& move);
void abandonMoves(Txn& txn, SessionId session);

// A generation that no object of the file has had. `current` is that of its layout.
uint32_t nextGeneration(const View& view, InodeId inode, uint32_t current);

}  // namespace trainfs::mds
