#include "oss/store/directory_syncer.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "trainfs/base/logging.h"

namespace trainfs::oss {

Task<Status> DirectorySyncer::syncDirectory(uint16_t directory) {
  auto& state = directorySyncs_.try_emplace(directory, reactor_).first->second;
  if (auto round = state.next) {
    co_await round->done;
    co_return round->status;
  }
  auto round = std::make_shared<SyncRound>(reactor_);
  state.next = round;
  co_await state.turn.acquire();
  state.next = nullptr;
  round->status = co_await syncDirectoryNow(directory);
  state.turn.release();
  round->done.set();
  co_return round->status;
}

Task<Status> DirectorySyncer::syncDirectoryNow(uint16_t directory) {
  std::string leaf = io_.directoryPath(directory);
  if (auto status = co_await syncPath(leaf); !status) co_return status;
  if (durableDirectories_[directory]) co_return Done{};
  // It, or the one above, may have been made lately, by us or by another worker.
  std::string middle = leaf.substr(0, leaf.rfind('/')), top = io_.directory() + "/objects";
  for (auto& path : {middle, top, io_.directory()})
    if (auto status = co_await syncPath(path); !status) co_return status;
  durableDirectories_[directory] = true;
  co_return Done{};
}

Task<Status> DirectorySyncer::syncPath(std::string path) {
  int fd = open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  int result = -errno;
  if (fd >= 0) {
    do {
      result =
          co_await io_.disk().operate([&](io_uring_sqe* sqe) { io_uring_prep_fsync(sqe, fd, 0); });
    } while (result == -EINTR);
    close(fd);
  }
  if (result >= 0) co_return Done{};
  // Whose names were lost cannot be told, nor asked again.
  if (fd >= 0) io_.index().giveUp(), io_.index().disownUnsynced();
  spdlog::critical("{}: fsync of {}: {}{}", io_.name(), path, strerror(-result),
                   fd >= 0 ? "; all modifications are refused until the server restarts" : "");
  co_return Errno(-result);
}

}  // namespace trainfs::oss
