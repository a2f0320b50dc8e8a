// What the MDS knows of this client's use of an inode; see OpenState.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/coherence.h"
#include "client/cache/inode.h"

namespace trainfs::client {

enum class CloseStep : uint8_t { kNone, kReport, kRelease };

class OpenView {
 public:
  explicit OpenView(Inode& inode) : inode_(inode) {}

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

 private:
  Inode& inode_;
};

}  // namespace trainfs::client
