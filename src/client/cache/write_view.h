// The steps of a write that use the file's state.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/inode.h"

namespace trainfs::client {

// The state by which a write is planned.
struct WriteBasis {
  std::shared_ptr<const Layout> layout;
  uint64_t settings = 0;
  uint32_t flags = 0;
  bool mayExtend = false, cutUnknown = false;
};

struct StoredWrite {
  bool isFirstChange = false;     // nothing else is unreported
  bool clearsPrivileges = false;  // the next report clears a set-ID bit
};

class WriteView : InodeView {
 public:
  explicit WriteView(Inode& inode) : InodeView(inode) {}

  bool hasBufferedWrites() const;
  // Charges a write to the quota grant.
  QuotaRooms::Verdict takeRoom(FileRange range, QuotaRooms& rooms, QuotaRooms::Claim& claim);
  // Without the delegation the size can be too large: another client may have truncated the file.
  bool mayGrowFile(uint64_t endBytes) const;
  // How far a finished write with that end reaches. It can be too far if another client has
  // truncated the file.
  uint64_t endOfWritten(uint64_t endBytes) const;
  // Returns true if the write clears a set-ID bit.
  bool beginOnMdt(const WriteOp& op);
  uint64_t storedBytesOnMdt(FileRange range) const;
  void noteFailed(FileRange range);
  // See LayoutGuard::pause(). Null: this client does not write the file.
  LayoutGuard::Ticket pause(std::function<void()> drained);
  // Sets `ticket`, which must be null.
  WriteBasis beginWrite(bool usesReserve, LayoutGuard::Ticket& ticket);
  // Also sets `layout` to the one that they belong to.
  UnsyncedObjects takeUnsynced(std::shared_ptr<const Layout>& layout);
  // It is open for writing, has no data, and still has its first layout.
  bool isNewAndEmpty() const;
  // The OSTs have acknowledged all pieces.
  StoredWrite noteStored(const PlannedWrite& write, const Verifiers& verifiers,
                         bool killPrivileges);
  // The file gets a new mtime, although no data was written.
  void noteModified();
  // The objects to fence. Nothing: a writer is left, or no change has failed since the last fence.
  std::optional<std::vector<ObjectRef>> takeUnfenced();
  // `verifiers` are those of the sync of `objects`, which came from takeUnsynced().
  void noteSynced(const UnsyncedObjects& objects, const Result<Verifiers>& verifiers,
                  const Forgotten& forgotten);
};

}  // namespace trainfs::client
