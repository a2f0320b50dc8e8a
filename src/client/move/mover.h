// Moves a file's data to a new layout while the file is in use (docs/design/relocation.md). The
// calls block, so they must not run on a thread of the client library or of FUSE. Several threads
// may move different files at once. The caller checks permissions.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "trainfs/types.h"

namespace trainfs::client {

class Client;

// A move holds about this much memory.
inline constexpr uint64_t kMoveBufferBytes = 8 * kMiB;
// An encoding holds two rows with their parity: at most this much with the codes that are offered.
inline constexpr uint64_t kEncodingBufferBytes = 18 * kMiB;

struct MoveRequest {
  InodeId inode;
  // The MDS places the components that have no chains; see striping::shapeOf(). If the file begins
  // on the MDT, that part stays there.
  Layout target;
  std::string node = {}, rack = {};  // if not empty, every stripe gets a copy there
  uint32_t ifGeneration = 0;         // ESTALE if the file's layout has another one; 0: any
  bool block = false;                // writers wait for as long as the last step takes
  bool dryRun = false;               // only places the target
  // The files that share its objects get the new ones too, unless that would weaken them.
  bool withClones = false;
  bool byAdministrator =
      false;  // root has named this file: it may lose copies even if it is sealed
  // The file is shared and about to be changed. The MDS chooses the target, and interrupts a
  // migration. Only an older MDS uses `target`.
  bool unshare = false;
  // The file is to be erasure coded. The MDS chooses the target, and takes from `target` only the
  // pool of its last component.
  ParityCode encodeAs = {};
  // Called when the MDS has placed the target, before anything is copied. It may block. Returning
  // false cancels the move.
  std::function<bool(const Layout& target, uint64_t sizeBytes)> mayCopy = {};
};

struct MoveResult {
  // ESTALE: the file is gone. EBUSY: another move has it, or its writers change it too fast.
  // ENOSPC: it does not fit. EINTR: `pace` has cancelled the move. EOPNOTSUPP: the feature level is
  // too low. EPERM: a sealed file would lose copies. After any error the file has its old layout
  // or, rarely, the new one.
  // Only for an encoding: ETXTBSY: the file has a writer, or was changed. EDOM: it is too small.
  // EALREADY: it has that code in that pool. ERANGE: the pool does not allow the code.
  int error = 0;
  std::string message = {};  // for the user, without the file's name
  uint64_t bytesCopied = 0;
  Layout layout = {};  // the new one
};

// Called with the number of bytes that the move is about to copy. It may sleep to limit the rate,
// unless `urgent`: then writers are paused. While the move waits for a server, it is called with 0
// a few times a second. Returning false cancels the move.
using MovePace = std::function<bool(uint64_t bytes, bool urgent)>;

MoveResult moveFile(Client& client, const MoveRequest& request, const MovePace& pace);

}  // namespace trainfs::client
