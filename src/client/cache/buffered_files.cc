#include "client/cache/buffered_files.h"

#include <utility>

#include "client/cache/write_session.h"

namespace trainfs::client {

HeldWrite& BufferedFiles::add(const InodePtr& inode, HeldWrites& held, HeldWrite write) {
  for (HeldWrite& earlier : held)
    if (shareHeldWindow(earlier.extent, write.extent)) stopGathering(earlier);
  write.lost = {write.session, &write.session->lost};
  ++buffers_;
  if (held.empty()) {
    const MutexLock lock(mutex_);
    files_[inode->id] = inode;
  }
  return held.emplace_back(std::move(write));
}

void BufferedFiles::erase(InodeId inode, HeldWrites& held, HeldWrites::iterator write) {
  held.erase(write);
  --buffers_;
  if (held.empty()) {
    const MutexLock lock(mutex_);
    files_.erase(inode);
  }
}

std::vector<InodePtr> BufferedFiles::all() {
  std::vector<InodePtr> files;
  if (buffers_ == 0) return files;
  const MutexLock lock(mutex_);
  for (const auto& [id, weak] : files_)
    if (auto file = weak.lock()) files.push_back(std::move(file));
  return files;
}

}  // namespace trainfs::client
