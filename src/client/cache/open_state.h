// The handles of one inode in this client, and what the MDS knows of them. Part of Inode, whose
// mutex guards it.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "client/mds/mds_client.h"

namespace trainfs::client {

using Instant = uint64_t;  // of the clock of changes

class OpenState {
 public:
  // What the MDS was told, or may have been. Each state includes the ones before it.
  enum class Told : uint8_t {
    kClosed,
    kOpen,
    kWriting,
    kMarked,  // the MDS has acknowledged the writing, and has not been told since that it is over
  };
  // Other clients may need a notification: of each write if they cache pages of the file, and of
  // its growth if they have it open.
  enum class Event : uint8_t { kWrite, kGrowth };
  struct Left {
    bool lastWriter = false, last = false;
  };

  uint32_t handles() const { return handles_; }
  bool hasHandles() const { return handles_ != 0; }
  bool hasWriters() const { return writers_ != 0; }
  bool isMappable() const { return mappable_ != 0; }
  bool isExecuting() const { return executors_ != 0; }
  // Returns true for the first handle.
  bool addHandle(bool writing);
  Left dropHandle(bool writing);
  // Count the handles that can read, and those of running programs.
  void addUse(bool mappable, bool executing) { mappable_ += mappable, executors_ += executing; }
  void dropUse(bool mappable, bool executing) { mappable_ -= mappable, executors_ -= executing; }
  // The pin lasts until the last handle is closed and the MDS knows of that.
  void keepGrantPin(std::shared_ptr<void> pin) { grantPin_ = std::move(pin); }
  bool hasGrantPin() const { return grantPin_ != nullptr; }

  Told told() const { return told_; }
  void raiseTo(Told least) { told_ = std::max(told_, least); }
  void lowerTo(Told most) { told_ = std::min(told_, most); }
  // `isQueued`: the create is asynchronous, so the MDS may learn of it after a resumption.
  void noteCreated(bool writing, bool isOrphan, bool isQueued);
  // The file may be unlinked, and kept for this client until its last handle is closed.
  void setOrphan(bool isOrphan) { isOrphan_ = isOrphan; }

  // These return what to tell the MDS, and record that it was told. Nothing: the file is closed.
  // The first is for a list that adds to what the MDS knows, the second for one that replaces it.
  std::optional<OpenFile> announce(InodeId id, bool hasUnreported);
  std::optional<OpenFile> announceAgain(InodeId id, bool hasUnreported);
  // The reply to the MDS's request for the present use. Without a writer it ends the mark.
  OpenFile reportUse(InodeId id);

  bool needsRelease() const { return handles_ == 0 && (told_ != Told::kClosed || isOrphan_); }
  // A resumption can raise told() during a release, so this is not one of its states.
  bool isReleasing() const { return isReleasing_; }
  void beginRelease();
  void endRelease();
  // Nothing would be lost with the inode.
  bool isIdle() const { return handles_ == 0 && !needsRelease() && since(Event::kWrite) == 0; }

  // When the MDS last asked to be notified of the event, or 0.
  Instant since(Event event) const { return since_.at(static_cast<size_t>(event)); }
  void subscribe(Event event, Instant now);
  // Does nothing if the MDS has asked again after `subscribedAt`.
  void unsubscribe(Event event, Instant subscribedAt);
  // Another client has had the file open at some time since this one opened it.
  bool wasShared() const { return wasShared_; }

 private:
  std::optional<OpenFile> asOpen(InodeId id, bool hasUnreported) const;

  std::shared_ptr<void> grantPin_;
  std::array<Instant, 2> since_{};
  uint32_t handles_ = 0, writers_ = 0, mappable_ = 0, executors_ = 0;
  Told told_ = Told::kClosed;
  bool isReleasing_ = false, isOrphan_ = false, isCreateQueued_ = false, wasShared_ = false;
};

}  // namespace trainfs::client
