// What reads and prefetching need from a file, and what they record in it.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/coherence.h"
#include "client/cache/inode.h"

namespace trainfs::client {

struct SizeAndLayout {
  uint64_t sizeBytes;
  std::shared_ptr<const Layout> layout;
};

class ReadView {
 public:
  explicit ReadView(Inode& inode) : inode_(inode) {}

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

 private:
  Inode& inode_;
};

}  // namespace trainfs::client
