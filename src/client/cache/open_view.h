// What the MDS knows of this client's use of an inode; see OpenState.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/coherence.h"
#include "client/cache/inode.h"
#include "client/cache/inodes.h"

namespace trainfs::client {

enum class CloseStep : uint8_t { kNone, kReport, kRelease };

class OpenView : InodeView {
 public:
  explicit OpenView(Inode& inode) : InodeView(inode) {}

  bool mayOpenWithoutRequest(const Coherence& coherence) const;
  // Nothing: the MDS already knows that this client writes the file.
  std::optional<OpenFile> openRequest(bool writing, const Coherence& coherence) const;
  void noteOpenSent(bool writing);
  OpenFile reportUse();
  bool needsRelease() const;
  CloseStep nextCloseStep() const;
  // False: the file still has a name.
  bool markOrphanIfUnlinked();
  void endRelease();
  Instant subscribedAt(OpenState::Event event) const;
  void unsubscribe(OpenState::Event event, Instant since);
  bool wasShared() const;
  // The MDS has replied to an open, and Inodes has taken `node`.
  void noteOpened(bool writing, const Node& node, QuotaRooms& rooms);
  // A rename may have removed its last name.
  void noteReplaced(Inodes& inodes);
  // False: the MDS needs no release. Otherwise endRelease() must follow.
  bool beginRelease(QuotaRooms& rooms);
  // A create has opened the file. `outcome` must have a node.
  void noteCreated(const CreateOp& op, const Outcome& outcome, QuotaRooms& rooms);
};

}  // namespace trainfs::client
