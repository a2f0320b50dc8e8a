// An inode's attributes, and whether they may be served from the cache.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/coherence.h"
#include "client/cache/inode.h"
#include "client/cache/inodes.h"

namespace trainfs::client {

struct AttributeSnapshot {
  Attributes attributes;  // as lastKnown()
  InodeId parent, lease;
  bool isCached = false, hasHandles = false;
};

struct CachedAttributes {
  std::optional<Inodes::Taken> taken;  // nothing: a request is needed
  bool isOvertaken = false;            // see InodeState::overtaken()
};

// The state from which the client predicts the result of a queued change of attributes.
struct LocalChangeBasis {
  Attributes attributes;  // as lastKnown()
  std::shared_ptr<const Layout> layout;
  InodeId lease;
  Time presentCtime;
};

class AttributeView : InodeView {
 public:
  explicit AttributeView(Inode& inode) : InodeView(inode) {}

  // From the MDS's last reply. They may be out of date; the mode is 0 if there was none.
  Attributes lastKnown() const;
  std::optional<Attributes> ifKnown() const;
  std::optional<Attributes> ifCached() const;
  // For a decision that needs several values from the same moment.
  AttributeSnapshot snapshot() const;
  // Includes this client's unreported writes.
  Attributes present() const;
  InodeId parentOrSelf() const;
  bool hasValidSize(const Coherence& coherence) const;
  bool isLent(const Coherence& coherence) const;
  bool isUnchangedSince(Instant changedAt) const;
  // The file's size if the kernel knows a smaller one, else 0.
  uint64_t unseenSize() const;
  // Adds the flags that an earlier process has recorded.
  void inheritFlags(uint32_t flags);
  bool isCachedSince(Instant askedAt, const Coherence& coherence) const;
  void noteCloned(uint64_t settings);
  // Returns true if the copy is valid until a recall.
  bool copyTo(Node& node) const;
  CachedAttributes tryCache(const Coherence& coherence) const;
  // The directory whose hold would cover the inode.
  InodeId coveringDirectory() const;
  // Nothing: the attributes are not valid, or `directory` no longer covers the inode.
  std::optional<LocalChangeBasis> localChangeBasis(InodeId directory) const;
  // Returns the cached attributes and records the use. Nothing: the lookup must go to the MDS.
  std::optional<Inodes::Taken> serveLookup(InodeId directory, bool mustHoldOpen);
  // Calls `confirm` with Attributes::settings, under the mutex, unless the kernel knows a larger
  // size than the file has.
  template <typename Confirm>
  void confirmShownSize(const Confirm& confirm) const {
    const MutexLock lock(inode_.mutex);
    const uint64_t shown = inode_.shownSizeBytes;
    if (shown == UINT64_MAX || shown <= inode_.present().sizeBytes)
      confirm(inode_.attributes.settings);
  }
  // The kernel applies the reply to a mutation even after a later invalidation or write. So it may
  // cache the attributes only of an inode that is new to it, and it gets the latest size.
  void adjustMutationReply(Inodes::Taken& taken) const;
};

}  // namespace trainfs::client
