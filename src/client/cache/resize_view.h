// The steps of a change of size or times, or of a hole punch, that use the file's state.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/coherence.h"
#include "client/cache/inode.h"

namespace trainfs::client {

struct PunchPlan {
  std::vector<ObjectExtent> extents;
  bool isShared = false;
};

class ResizeView : InodeView {
 public:
  explicit ResizeView(Inode& inode) : InodeView(inode) {}

  void beginTruncation();
  void endTruncation(bool succeeded);
  bool isSharedUpTo(uint64_t sizeBytes) const;
  // A truncation has failed, but may still happen.
  bool hasUnsettledTruncation() const;
  void noteFailed(const SetAttrOp& op);
  void noteSettled();
  // The MDS has set the size or the mtime. `settings` is from its reply.
  void noteSet(const SetAttrOp& op, uint64_t settings, LossLedger& ledger);
  // The file was truncated to `sizeBytes`. Returns the quota grant that it can no longer be using.
  void returnGrant(uint64_t sizeBytes, QuotaRooms& rooms);
  // Sets `op.keepBytes`, and kCutObjects if objects must be truncated.
  void planCut(SetAttrOp& op, const Coherence& coherence);
  // False: the file already has that size or more.
  bool beginExtension(uint64_t sizeBytes);
  // Sets `ticket`, which must be null.
  Result<PunchPlan> planPunch(FileRange range, LayoutGuard::Ticket& ticket);
  void notePunched(const std::vector<ObjectExtent>& extents, const Result<Verifiers>& verifiers);
  // As noteSet(), for a queued change, which never sets the size.
  void noteSetLocally(const SetAttrOp& op, uint64_t settings);
};

}  // namespace trainfs::client
