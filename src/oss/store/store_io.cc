#include "oss/store/store_io.h"

#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <utility>

#include "oss/store/object_list.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

// Files of neighbouring inodes, which are mostly made and synced together, share a directory.
uint16_t StoreIo::directoryOf(ObjectId id) {
  uint64_t group = id.inode.value >> kInodesPerDirectoryShift;
  return static_cast<uint16_t>(blockSum(&group, sizeof group));
}

std::string StoreIo::directoryPath(uint16_t directory) const {
  return objectDirectory(directory_, directory);
}

std::string StoreIo::pathOf(ObjectId id) const {
  return directoryPath(directoryOf(id)) + "/" + objectIdHex(id);
}

// Returns an errno, or 0.
Task<int> StoreIo::makeDirectories(uint16_t directory) {
  return disk_->call([top = directory_ + "/objects", leaf = directoryPath(directory)] {
    for (const auto& path : {top, leaf.substr(0, leaf.rfind('/')), leaf})
      if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) return errno;
    return 0;
  });
}

Task<Result<size_t>> StoreIo::readFully(int fd, uint64_t offsetBytes, std::span<std::byte> room) {
  size_t done = 0;
  while (done < room.size()) {
    int result = co_await disk_->operate([&](io_uring_sqe* sqe) {
      io_uring_prep_read(sqe, fd, room.data() + done, room.size() - done, offsetBytes + done);
    });
    if (result == -EINTR || result == -EAGAIN) continue;
    if (result < 0) co_return Errno(-result);
    if (result == 0) break;
    done += result;
  }
  co_return done;
}

Task<Status> StoreIo::writeFully(int fd, uint64_t offsetBytes, std::span<const std::byte> data) {
  while (!data.empty()) {
    int result = co_await disk_->operate([&](io_uring_sqe* sqe) {
      io_uring_prep_write(sqe, fd, data.data(), data.size(), offsetBytes);
    });
    if (result == -EINTR || result == -EAGAIN) continue;
    if (result <= 0) co_return Errno(result == 0 ? EIO : -result);
    data = data.subspan(result);
    offsetBytes += result;
  }
  co_return Done{};
}

// Returns an errno, or 0.
Task<int> StoreIo::applyMtime(ObjectState& object, timespec mtime) {
  co_await object.loading.acquire();  // so that no destruction closes the descriptor
  const int error = co_await disk_->call([fd = object.fd, mtime] {
    const std::array<timespec, 2> times{{{0, UTIME_OMIT}, mtime}};
    return fd < 0 || futimens(fd, times.data()) == 0 ? 0 : errno;
  });
  object.loading.release();
  co_return error;
}

Task<Status> StoreIo::commit(IndexChange change) {
  int error = co_await ForeignCall<int>(reactor_, [this, &change](ForeignCall<int>::Done done) {
    index_.change(std::move(change), std::move(done));
  });
  if (error != 0) co_return Errno(error);
  co_return Done{};
}

}  // namespace trainfs::oss
