// An inode's attributes, and whether they may be served from the cache.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/coherence.h"
#include "client/cache/inode.h"

namespace trainfs::client {

struct AttributeSnapshot {
  Attributes attributes;  // as lastKnown()
  InodeId parent, lease;
  bool isCached = false, hasHandles = false;
};

class AttributeView {
 public:
  explicit AttributeView(Inode& inode) : inode_(inode) {}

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

 private:
  Inode& inode_;
};

}  // namespace trainfs::client
