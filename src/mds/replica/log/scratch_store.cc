#include "mds/replica/log/scratch_store.h"

#include <fcntl.h>
#include <kj/debug.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <filesystem>
#include <system_error>
#include <thread>

#include "mds/state/store/lmdb_store.h"

namespace trainfs::mds {
namespace {

void removeScratchFiles(const std::string& path) {
  std::error_code ignored;  // mkdir() reports what is left
  std::filesystem::remove_all(path, ignored);
}

class ScratchStore final : public Store {
 public:
  ScratchStore(const std::string& path, uint64_t mapBytes) {
    removeScratchFiles(path);
    KJ_SYSCALL(mkdir(path.c_str(), 0700), path);
    KJ_DEFER(removeScratchFiles(path));
    store_ = LmdbStore::open(path, {.mapBytes = mapBytes, .create = true, .syncedCommits = false});
    KJ_SYSCALL(dataFd_ = ::open((path + "/data.mdb").c_str(), O_RDONLY | O_CLOEXEC), path);
  }

  // The last close() frees the file. That can take seconds, which neither the event loop nor the
  // writer can spare.
  ~ScratchStore() override {
    store_.reset();
    try {
      std::thread([fd = dataFd_] { close(fd); }).detach();
    } catch (const std::system_error&) {
      close(dataFd_);
    }
  }

  std::unique_ptr<View> snapshot() override { return store_->snapshot(); }
  std::unique_ptr<Txn> begin() override { return store_->begin(); }

  Room makeRoom() override {
    struct statvfs disk{};
    KJ_SYSCALL(fstatvfs(dataFd_, &disk));
    const uint64_t freeBytes = uint64_t{disk.f_bavail} * disk.f_frsize;
    return store_->fileBytes() <= freeBytes ? Room::kPlenty : Room::kNone;
  }

 private:
  std::unique_ptr<LmdbStore> store_;
  int dataFd_ = -1;
};

}  // namespace

std::unique_ptr<Store> openScratchStore(const std::string& directory, uint64_t mapBytes) {
  return std::make_unique<ScratchStore>(directory + "/scratch", mapBytes);
}

}  // namespace trainfs::mds
