// A file's layout, and the progress of its restore from a bucket.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include <cerrno>

#include "client/cache/coherence.h"
#include "client/cache/inode.h"

namespace trainfs::client {

// As an errno, from the MDS and from the classes of FileIo: the call needs a restore first.
inline constexpr int kFileIsReleased = ENODATA;

struct EarlyReadPlan {
  ArrivedPtr arrived = nullptr;                  // EarlyReads::read() can serve it
  std::optional<uint64_t> missingOffsetBytes{};  // otherwise, for FileRestores::wait()
};

class LayoutView : InodeView {
 public:
  explicit LayoutView(Inode& inode) : InodeView(inode) {}

  // Null if it is not known.
  std::shared_ptr<const Layout> current() const;
  bool isNewerThan(const Layout& layout) const;
  // See LayoutGuard.
  uint64_t doubts() const;
  void doubt();
  bool isReleased() const;
  bool mayBeReleased(const Coherence& coherence) const;
  // The unnamed file whose objects a restore has given to the file, until those are changed or
  // moved.
  InodeId committedFill() const;
  void noteArrived(const ArrivedPtr& arrived);
  void forgetArrived();
  void deferExtension(std::chrono::nanoseconds delay);
  // In bytes. 0: the file is not striped there.
  uint64_t stripeWidthAt(uint64_t offsetBytes) const;
  // With `onlyExisting`, those that are known to exist.
  std::vector<ObjectRef> objects(bool onlyExisting) const;
  // Empty if the read has to wait for the whole restore.
  EarlyReadPlan planEarlyRead(FileRange range, uint64_t verifiedFirstBytesMax);
};

}  // namespace trainfs::client
