// FileIo's search for data and holes, lseek(2). The objects know.
#include "client/file/file_io.h"
#include "striping/layout.h"
#include "striping/seek.h"

namespace trainfs::client {

void FileIo::seek(InodePtr inode, uint64_t offset, Sought sought, Answer<uint64_t> answer) {
  inode->access->shared([=, this, answer = std::move(answer)](Pass pass) mutable {
    attributes(inode, [=, this, pass = std::move(pass),
                       answer = std::move(answer)](Result<Inodes::Taken> taken) mutable {
      if (!taken) return answer(taken.error());
      seekNow(inode, offset, sought, std::move(pass), std::move(answer));
    });
  });
}

void FileIo::seekNow(const InodePtr& inode, uint64_t offset, Sought sought, Pass pass,
                     Answer<uint64_t> answer) {
  uint64_t size;
  std::shared_ptr<const Layout> layout;
  {
    std::lock_guard lock(inode->mutex);
    size = inode->present().sizeBytes;
    layout = inode->layout;
  }
  if (!layout) return answer(Errno(EIO));
  if (offset >= size) return answer(Errno(ENXIO));
  bool alone = layout->isShared() || isAlone(inode);
  auto search = striping::searchIn(inode->id, *layout, {offset, size - offset}, sought, alone);
  auto finish = [=](uint64_t first) {
    if (first == size && sought == Sought::kData) return answer(Errno(ENXIO));
    answer(first);
  };
  if (search.ranges.empty() || search.firstBytes == offset) return finish(search.firstBytes);
  std::vector<SearchPiece> pieces;
  pieces.reserve(search.ranges.size());
  for (auto& range : search.ranges)
    pieces.push_back({range, striping::exists(*layout, range.object)});
  auto done = [=, this, search = std::move(search)](Result<std::vector<uint64_t>> found) {
    if (!found && found.error() != Errno(EIO)) return answer(found.error());
    checkMoved(inode, layout, !found, [=, this](Result<bool> moved) {
      if (moved && *moved) return seekNow(inode, offset, sought, pass, answer);
      if (!found || !moved) return answer(found ? moved.error() : found.error());
      finish(striping::firstFound(*layout, search, *found));
    });
  };
  writeBack_.flush(inode, [=, this] { data_.seek(pieces, sought, done); });
}

}  // namespace trainfs::client
