#include "mds/state/store/lmdb_room.h"

#include <kj/debug.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <cerrno>

#include "base/file_extents.h"

namespace trainfs::mds {
namespace {

// A file system, or a map, that was full is asked again after this.
constexpr auto kPause = std::chrono::seconds(1);
// Below this share of the reserve nothing is taken on any more: 1/16 of 64 MiB is a thousand pages.
constexpr uint64_t kNoneShare = 16;

MDB_envinfo infoOf(MDB_env* env) {
  MDB_envinfo info{};
  int code = mdb_env_info(env, &info);
  KJ_REQUIRE(code == 0, "cannot get the size of the metadata store", mdb_strerror(code));
  return info;
}

}  // namespace

uint64_t LmdbRoom::usedBytes() const {
  return (infoOf(env_).me_last_pgno + 1) * pageBytes_;
}

Room LmdbRoom::make(const std::function<uint64_t()>& reusablePages) {
  uint64_t used = usedBytes();
  auto ahead = [&] { return allocatedEnd_ > used ? allocatedEnd_ - used : 0; };
  auto now = std::chrono::steady_clock::now();
  auto isShort = [&] { return ahead() < reserveBytes_ / 4 * 3; };
  if (isShort() && now >= askAgain_) {
    allocatedEnd_ = std::max(allocatedEnd_, allocate(used));
    if (isShort()) askAgain_ = now + kPause;
  }
  uint64_t room = ahead() + (isShort() ? reusablePages() * pageBytes_ : 0);
  isScarce_ = room <= (isScarce_ ? reserveBytes_ / 4 * 3 : reserveBytes_ / 2);
  spareBytes_ = isScarce_ ? 0 : room - reserveBytes_ / 2;
  return !isScarce_                          ? Room::kPlenty
         : room > reserveBytes_ / kNoneShare ? Room::kReserve
                                             : Room::kNone;
}

// Up to where there is disk for the file, and map. As much as there is, if that is less.
uint64_t LmdbRoom::allocate(uint64_t from) {
  int fd = -1;
  mdb_env_get_fd(env_, &fd);
  uint64_t mapBytes = infoOf(env_).me_mapsize;
  for (uint64_t wanted = reserveBytes_; wanted >= pageBytes_; wanted /= 2) {
    uint64_t end = std::min(from + wanted, mapBytes);
    if (end <= from) return from;
    int error = preallocate(fd, from, end);
    // After a restart on a full disk, the file can hold more of its reserve than `wanted`.
    if (error == 0) return allocatedUpTo(fd, end, std::min(from + reserveBytes_, mapBytes));
    if (error == EOPNOTSUPP || error == ENOSYS) {  // nothing can be kept there; see what there is
      struct statvfs status{};
      if (fstatvfs(fd, &status) != 0) return from;
      return std::min(end, from + uint64_t{status.f_bavail} * status.f_frsize);
    }
    if (error != ENOSPC && error != EDQUOT && error != EINTR) return from;
  }
  return from;
}

}  // namespace trainfs::mds
