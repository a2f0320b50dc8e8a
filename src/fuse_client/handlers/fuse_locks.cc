// FUSE handlers for advisory locks. Those that wait keep their place in the kernel's ring, of which
// there are few, but no thread.
#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/file.h>

#include <algorithm>
#include <atomic>
#include <memory>

#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

// A place in the ring of the thread that this runs on, taken by a request that waits. Some are left
// for everything else: what the others wait for comes through the same ring, and so do reads and
// writes, which may wait, too (fuse_data.cc). Null: too many wait.
std::shared_ptr<void> takeRingPlace(uint32_t depth) {
  thread_local const auto taken = std::make_shared<std::atomic<uint32_t>>(0);
  if (*taken >= std::max(1u, depth / 4)) return nullptr;
  ++*taken;
  return {taken.get(), [count = taken](void*) { --*count; }};
}

void complainOnce(uint32_t depth) {
  static std::atomic_flag told;
  if (!told.test_and_set())
    spdlog::warn(
        "too many processes are waiting for file locks, so further ones get ENOLCK; raise the "
        "mount option io_uring_q_depth={}",
        depth);
}

LockRange rangeOf(const struct flock& lock) {
  auto first = static_cast<uint64_t>(lock.l_start);
  if (lock.l_len == 0) return {first, kLockLastByte};
  return {first, first + static_cast<uint64_t>(lock.l_len) - 1};
}

FileLock recordLock(fuse_req_t req, fuse_ino_t node, fuse_file_info* file,
                    const struct flock& lock) {
  return {.inode = inodeOf(req, node),
          .kind = LockKind::kRecord,
          .owner = file->lock_owner,
          .range = rangeOf(lock),
          .mode = lock.l_type == F_WRLCK ? LockMode::kExclusive : LockMode::kShared,
          .process = static_cast<uint32_t>(lock.l_pid)};
}

void take(fuse_req_t req, const void* handle, const FileLock& lock, bool waits) {
  auto request = Request::begin(req);
  auto& client = request->client();
  if (request->mount().locking() == Locking::kNone) return request->error(ENOSYS);
  std::shared_ptr<void> place;
  if (uint32_t depth = request->mount().kernelFeatures().uringQueueDepth;
      waits && depth != 0 && fuse_req_is_uring(req)) {
    place = takeRingPlace(depth);
    if (!place) {
      complainOnce(depth);
      return request->error(ENOLCK);
    }
  }
  auto asking = client.locks().lock(lock, handle, waits, [request, place](Status status) {
    if (status) return request->succeed();
    request->error(status.error().code());
    return true;
  });
  if (!asking) return;
  request->onGiveUp([&client, asking] { client.locks().abandon(*asking); });
  if (waits) request->onSignal([&client, asking] { client.locks().giveUp(*asking); });
}

void drop(fuse_req_t req, const FileLock& lock) {
  auto request = Request::begin(req);
  if (request->mount().locking() == Locking::kNone) return request->error(ENOSYS);
  request->client().locks().unlock(lock, request->replyWithStatus());
}

void getlk(fuse_req_t req, fuse_ino_t node, fuse_file_info* file, struct flock* lock) {
  auto request = Request::begin(req);
  if (request->mount().locking() == Locking::kNone) return request->error(ENOSYS);
  request->client().locks().test(recordLock(req, node, file, *lock),
                                 request->replyWith(&Request::lock));
}

void setlk(fuse_req_t req, fuse_ino_t node, fuse_file_info* file, struct flock* lock, int waits) {
  auto wanted = recordLock(req, node, file, *lock);
  if (lock->l_type == F_UNLCK) return drop(req, wanted);
  take(req, lockHandleOf(file->fh), wanted, waits != 0);
}

// The owner is the open file description. The kernel's number of it may be that of the next one
// before this client is told of the end of the last: the handle is not.
void flock(fuse_req_t req, fuse_ino_t node, fuse_file_info* file, int operation) {
  FileLock wanted{.inode = inodeOf(req, node),
                  .kind = LockKind::kWhole,
                  .owner = file->fh,
                  .range = {},
                  .mode = (operation & LOCK_EX) != 0 ? LockMode::kExclusive : LockMode::kShared,
                  .process = static_cast<uint32_t>(fuse_req_ctx(req)->pid)};
  if ((operation & LOCK_UN) != 0) return drop(req, wanted);
  take(req, lockHandleOf(file->fh), wanted, (operation & LOCK_NB) == 0);
}

}  // namespace

void addLockOps(fuse_lowlevel_ops& ops) {
  ops.getlk = getlk;
  ops.setlk = setlk;
  ops.flock = flock;
}

}  // namespace trainfs::client
