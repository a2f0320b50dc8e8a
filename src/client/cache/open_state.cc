#include "client/cache/open_state.h"

namespace trainfs::client {

bool OpenState::addHandle(bool writing) {
  if (writing) ++writers_;
  return handles_++ == 0;
}

OpenState::Left OpenState::dropHandle(bool writing) {
  const Left left{.lastWriter = writing && --writers_ == 0, .last = --handles_ == 0};
  if (left.last && told_ == Told::kClosed) grantPin_.reset();
  return left;
}

void OpenState::noteCreated(bool writing, bool isOrphan, bool isQueued) {
  raiseTo(writing ? Told::kMarked : Told::kOpen);  // another process may already write it
  isOrphan_ = isOrphan;
  isCreateQueued_ = isQueued;
}

std::optional<OpenFile> OpenState::asOpen(InodeId id, bool hasUnreported) const {
  // The writing lasts until the last report, which tells the MDS that it has ended.
  const bool writing = hasWriters() || (told_ >= Told::kWriting && (hasUnreported || hasHandles()));
  if (!writing && !hasHandles()) return std::nullopt;
  return OpenFile{id, writing, isExecuting()};
}

std::optional<OpenFile> OpenState::announce(InodeId id, bool hasUnreported) {
  const auto open = asOpen(id, hasUnreported);
  if (open) raiseTo(Told::kOpen);
  return open;
}

std::optional<OpenFile> OpenState::announceAgain(InodeId id, bool hasUnreported) {
  auto open = asOpen(id, hasUnreported);
  // Its create may still be queued, and will open it at the MDS. So its release has to follow.
  if (!open && isCreateQueued_) open = OpenFile{id, told_ >= Told::kWriting};
  if (open && open->writing)
    raiseTo(Told::kWriting);  // not to kMarked: the last report may be in flight
  else
    told_ = open ? Told::kOpen : Told::kClosed;
  return open;
}

OpenFile OpenState::reportUse(InodeId id) {
  if (!hasWriters()) lowerTo(Told::kWriting);
  return {id, hasWriters(), isExecuting()};
}

void OpenState::beginRelease() {
  told_ = Told::kClosed;
  isOrphan_ = isCreateQueued_ = wasShared_ = false;
  unsubscribe(Event::kGrowth, since(Event::kGrowth));
  isReleasing_ = true;
}

void OpenState::endRelease() {
  told_ = Told::kClosed;
  isReleasing_ = false;
  if (!hasHandles()) grantPin_.reset();
}

void OpenState::subscribe(Event event, Instant now) {
  since_.at(static_cast<size_t>(event)) = now;
  if (event == Event::kGrowth) wasShared_ = true;
}

void OpenState::unsubscribe(Event event, Instant subscribedAt) {
  if (since(event) == subscribedAt) since_.at(static_cast<size_t>(event)) = 0;
}

}  // namespace trainfs::client
