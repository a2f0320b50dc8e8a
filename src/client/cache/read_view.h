// What reads and prefetching need from a file, and what they record in it.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/coherence.h"
#include "client/cache/data_tags.h"
#include "client/cache/inode.h"

namespace trainfs::client {

struct SizeAndLayout {
  uint64_t sizeBytes;
  std::shared_ptr<const Layout> layout;
};

// What the stamp of a disk cache's entry is computed from.
struct StampBasis {
  Attributes attributes;
  uint32_t layoutGeneration = 0;
  uint64_t bytesOnMdt = 0;
  std::optional<uint64_t> tag;  // see DataTags::ofFile()
  Instant changedAt = 0;
};

struct WhollyRead {
  InodeId parent = kNoInode;
  uint64_t sizeBytes = 0;
};

// What decides whether a new handle bypasses the kernel's page cache.
struct StreamingBasis {
  uint64_t sizeBytes = 0;
  uint32_t handles = 0;
  std::shared_ptr<const Layout> layout;
  InodeId parent;
};

class ReadView : InodeView {
 public:
  explicit ReadView(Inode& inode) : InodeView(inode) {}

  // `enqueue` runs under the mutex. It gets the present attributes, and whether the file is already
  // queued for takeAccessTime(). It returns the new access time, or nothing to keep the old one.
  template <typename Enqueue>
  void updateAccessTime(const Enqueue& enqueue) {
    const MutexLock lock(inode_.mutex);
    if (!inode_.known) return;
    const Attributes attributes = inode_.present();
    if (const std::optional<Time> now = enqueue(attributes, inode_.lastRead.untold))
      inode_.lastRead = {.at = now, .settings = attributes.settings, .untold = true};
  }
  void forgetAccessTime();
  // Adds the time of the last read to `op`.
  void takeAccessTime(AccessedOp& op);
  SizeAndLayout sizeAndLayout() const;
  // Data that came with the lookup is returned once: the kernel has it afterwards.
  std::shared_ptr<const std::string> takeLookupData(const Coherence& coherence, FileRange range);
  std::optional<DataVersion> prefetchableVersion(const Coherence& coherence) const;
  // The size of a closed file that can be prefetched whole from its OSTs, else 0.
  uint64_t smallFileBytes(uint64_t bytesMax, const Coherence& coherence) const;
  bool wantsPages() const;
  // Returns the parent directory.
  InodeId markWantsPages();
  // kNoInode also if the data came with the lookup.
  InodeId parentIfDataIsOnMdt() const;
  // Nothing: this client writes the file, or may not cache its data.
  std::optional<StampBasis> stampBasis(const Coherence& coherence, const DataTags& tags) const;
  bool needsAttributesForStamp() const;
  // Empty unless the file is small, and its reads now add up to its size. The count then restarts.
  WhollyRead countSmallRead(size_t bytes, uint64_t fileBytesMax);
  // Nothing also if the file has no objects. Unlike smallFileBytes(), it may be out of date.
  std::optional<uint64_t> sizeIfSmall(uint64_t bytesMax) const;
  // Nothing: the file wants pages, or its layout is not known.
  std::optional<StreamingBasis> streamingBasis() const;
};

}  // namespace trainfs::client
