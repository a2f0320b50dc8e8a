// FUSE handler for lookups.
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "client/ops/key_access.h"
#include "client/ops/namespace_ops.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/thread_progress.h"
#include "protocol/hidden_root.h"

namespace trainfs::client {

namespace {

// If the revalidation of an entry fails with any error but ENOMEM, the kernel drops the entry and
// detaches all mounts at or below it. A soft mount's timeout must not do that.
void failLookup(Request& request, ToldDirectories::Name name, int error) {
  if (error == EIO && request.mount().toldDirectories().isDirectory(name)) {
    spdlog::warn(
        "the lookup of a subdirectory of {:#x} failed with an I/O error; returning ENOMEM, so that "
        "mounts below it stay",
        name.parent.value);
    error = ENOMEM;
  }
  request.error(error);
}

// A lookup of a directory that another client has moved. The kernel only tries the locks that it
// needs to move its entry, and fails with ESTALE if one is held. So the reply waits for them.
class MoveWait {
 public:
  MoveWait(RequestPtr lookup, MovedDirectories::Move move)
      : lookup_(std::move(lookup)), move_(move) {
    if (!move.isSecondAttempt) return;
    for (const int thread :
         lookup_->mount().movedDirectories().otherLookupThreads(lookup_->caller()))
      suspects_.try_emplace(thread);
  }

  bool isBlocked() {
    if (lookup_->answered() || lookup_->age() > kWaitMax) return false;
    for (const auto& each : lookup_->mount().inFlight().all()) {
      const auto other = each.lock();
      if (!other || other == lookup_) continue;
      if (!mayHoldLock(*other)) {
        if (!other->isLookup() && !blocksMove(*other)) suspects_.erase(other->caller());
        continue;
      }
      holder_ = other->caller();
      watch_ = {};
      return true;
    }
    if (holder_ == 0 && lookup_->age() < kNewHoldersTime)
      holder_ = lookup_->mount().movedDirectories().renamer().exchange(0);
    return (holder_ != 0 && watch_.isApplying(progressOf(holder_))) || hasSuspects();
  }

  void whenFree(const std::function<void()>& next) const {
    const auto pause = std::chrono::microseconds(250) + lookup_->age() / 16;
    lookup_->client().alarms().after(pause, [wait = *this, next]() mutable {
      if (wait.isBlocked()) return wait.whenFree(next);
      next();
    });
  }

 private:
  static constexpr std::chrono::seconds kWaitMax{5};
  // Later requests are ignored, so that a stream of them cannot hold the lookup up.
  static constexpr std::chrono::milliseconds kNewHoldersTime{100};
  // A rename looks its names up under its locks. Those lookups look like any others.
  static constexpr std::chrono::milliseconds kLookupsTime{20};
  static constexpr std::chrono::seconds kSuspectsTime{1};

  bool mayHoldLock(const Request& other) const {
    if (other.isLookup()) return move_.mayBeRetry && lookup_->age() < kLookupsTime;
    return other.receivedAt() < lookup_->receivedAt() + kNewHoldersTime && blocksMove(other);
  }

  bool blocksMove(const Request& other) const {
    return other.blocksMoveFrom(lookup_->client().inodes().nodeOf(move_.oldParent));
  }

  // Between its lookups and its own request, a rename holds its locks with no request in flight. A
  // thread is past that once it has run for long enough, or sleeps for another reason.
  bool hasSuspects() {
    if (lookup_->age() > kSuspectsTime) return false;
    for (auto each = suspects_.begin(); each != suspects_.end(); each = suspects_.erase(each)) {
      auto& [thread, watch] = *each;
      // The thread can fall asleep or wake up between any two of these.
      if (waitsForFuseReply(thread) || watch.isApplying(progressOf(thread)) ||
          waitsForFuseReply(thread) || watch.isApplying(progressOf(thread)))
        return true;
    }
    return false;
  }

  RequestPtr lookup_;
  MovedDirectories::Move move_;
  int holder_ = 0;
  ReplyWatch watch_;                    // of the holder
  std::map<int, ReplyWatch> suspects_;  // threads that may be in a rename
};

void lookUpName(const RequestPtr& request, InodeId directory, const char* name);

// True: the lookup starts again later, because its result can change during the wait.
bool waitsForMove(const RequestPtr& request, const ops::Entry& found) {
  const ToldName& name = found.name;
  if (!found.inode || !S_ISDIR(found.taken.attributes.mode) || name.name == "." ||
      name.name == "..")
    return false;
  auto& moved = request->mount().movedDirectories();
  const MovedDirectories::Entry entry{name.directory, found.inode->id};
  const auto move = moved.find(entry, request->caller(), request->receivedAt());
  if (!move) return false;
  MoveWait wait(request, *move);
  if (!wait.isBlocked()) {
    if (!request->answered())
      moved.replied(entry, request->caller(), MovedDirectories::Clock::now());
    return false;
  }
  wait.whenFree([request, name, entry] {
    request->client().inodes().dropIfUnused(entry.directory);
    if (!request->answered()) lookUpName(request, name.directory, name.name.c_str());
  });
  return true;
}

void lookUpName(const RequestPtr& request, InodeId directory, const char* name) {
  ops::lookup(request, directory, name,
              [request, directory, name = std::string(name)](const Result<ops::Entry>& entry) {
                if (!entry) return failLookup(*request, {directory, name}, entry.error().code());
                if (!waitsForMove(request, *entry)) request->entry(entry);
              });
}

// "." and ".." come from file handles. A squashed root may find a subdirectory that the kernel has
// for another user, because a refusal would detach the mounts below it. Its contents stay closed.
bool needsSearchPermission(Request& request, InodeId directory, const std::string& name) {
  if (name == "." || name == "..") return false;
  return !request.client().key().needsGroups() ||
         !request.mount().toldDirectories().isDirectory({directory, name});
}

void lookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto request = Request::begin(req);
  request->mount().movedDirectories().noteLookup(request->caller());
  const InodeId directory = inodeOf(req, parent);
  if (parent == FUSE_ROOT_ID && request->mount().isSnapshot())
    return name == kHiddenRootEntry ? lookUpName(request, directory, ".") : request->error(ENOENT);
  if (!ops::actsAsOtherUser(*request) || !needsSearchPermission(*request, directory, name))
    return lookUpName(request, directory, name);
  ops::checkKeyAccess(request, directory, kMayExecute,
                      [request, directory, name = std::string(name)](Status allowed) {
                        if (allowed) return lookUpName(request, directory, name.c_str());
                        failLookup(*request, {directory, name}, allowed.error().code());
                      });
}

}  // namespace

void addLookupOps(fuse_lowlevel_ops& ops) {
  ops.lookup = lookup;
}

}  // namespace trainfs::client
