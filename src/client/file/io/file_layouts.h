// Follows a layout that changes while the file is in use (docs/design/relocation.md). Thread-safe.
#pragma once

#include <atomic>
#include <cerrno>
#include <map>

#include "client/file/io/file_attributes.h"

namespace trainfs::client {

// For each MDT, a flag that is set when the present session with it is lost. Thread-safe.
class SessionFlags {
 public:
  Misplaced of(uint16_t mdt) {
    const MutexLock lock(mutex_);
    auto& flag = flags_[mdt];
    if (!flag) flag = std::make_shared<std::atomic<bool>>(false);
    return flag;
  }
  void lose(uint16_t mdt) {
    const MutexLock lock(mutex_);
    if (auto former = flags_.extract(mdt)) *former.mapped() = true;
  }

 private:
  Mutex mutex_;
  std::map<uint16_t, std::shared_ptr<std::atomic<bool>>> flags_ GUARDED_BY(mutex_);
};

class FileLayouts {
 public:
  FileLayouts(IoContext& io, FileAttributes& attributes) : io_(io), attributes_(attributes) {}

  // Runs `next` when the MDS has confirmed the layout, or has sent a newer one.
  void confirmLayout(const InodePtr& inode, Answer<Done> next);
  // Runs `next` with whether the file has been moved since it had `layout`. Its objects may be gone
  // then, so what they have returned does not count.
  void checkMoved(const InodePtr& inode, std::shared_ptr<const Layout> layout, bool hasFailed,
                  Answer<bool> next);
  // The session was evicted, so files may have been moved without pausing this client. Call it
  // before DataClient::setSession.
  void doubtLayouts(uint16_t mdt);
  // Is set when the present session with the MDT is evicted.
  Misplaced evicted(uint16_t mdt) { return evicted_.of(mdt); }

  // Gives the file objects of its own, by copying those that it shares with clones. A clone can
  // share them again at any time.
  void unshare(const InodePtr& inode, Answer<Done> answer);
  using Unsharer = std::function<void(InodeId, Answer<Done>)>;
  void setUnsharer(Unsharer unsharer) { unsharer_ = std::move(unsharer); }

  // Wraps the answer of an operation that has access to the inode. If the objects are shared, or
  // the MDS wants a recall acknowledged first, the operation gives up its access and runs `again`.
  template <typename T>
  Answer<T> orAgain(const InodePtr& inode, Answer<T> answer, std::function<void()> again) {
    return [this, inode, answer = std::move(answer), again = std::move(again)](Result<T> result) {
      if (result.errnoOrZero() == kObjectsAreShared)
        return unshare(inode, [answer, again](Status unshared) {
          if (!unshared) return answer(unshared.error());
          again();
        });
      if (result.errnoOrZero() == EINPROGRESS) return io_.recalls.afterAll(again);
      answer(std::move(result));
    };
  }

 private:
  IoContext& io_;
  FileAttributes& attributes_;
  Unsharer unsharer_;
  SessionFlags evicted_;
};

}  // namespace trainfs::client
