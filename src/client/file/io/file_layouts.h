// Follows a layout that changes while the file is in use (docs/design/relocation.md). Thread-safe.
#pragma once

#include <cerrno>

#include "client/file/io/file_attributes.h"

namespace trainfs::client {

class FileLayouts {
 public:
  FileLayouts(IoContext& io, FileAttributes& attributes) : io_(io), attributes_(attributes) {}

  // Runs `next` when the MDS has confirmed the layout, or has sent a newer one.
  void confirmLayout(const InodePtr& inode, Answer<Done> next);
  auto confirmLayout(const InodePtr& inode) {
    return awaitCallback<Status>(
        [this, inode](auto done) { confirmLayout(inode, std::move(done)); });
  }
  // True: the file has been moved since it had `layout`. Its objects may be gone then, so what they
  // have returned does not count.
  Task<Result<bool>> checkMoved(const InodePtr& inode, const Layout& layout, bool hasFailed);
  // The session was evicted, so files may have been moved without pausing this client. It also
  // calls WriteBack::lose(). Call it before DataClient::setSession.
  void doubtLayouts(uint16_t mdt);
  // Is set when the present session with the MDT is lost.
  Misplaced evicted(uint16_t mdt) {
    const auto session = io_.writeBack.session(mdt);
    return {session, &session->lost};
  }

  // Gives the file objects of its own, by copying those that it shares with clones. A clone can
  // share them again at any time.
  void unshare(const InodePtr& inode, Answer<Done> answer);
  auto unshare(const InodePtr& inode) {
    return awaitCallback<Status>([this, inode](auto done) { unshare(inode, std::move(done)); });
  }
  using Unsharer = std::function<void(InodeId, Answer<Done>)>;
  void setUnsharer(Unsharer unsharer) { unsharer_ = std::move(unsharer); }

  // The objects are shared, or the MDS wants a recall acknowledged first.
  static bool needsRetry(int error) { return error == kObjectsAreShared || error == EINPROGRESS; }
  // Removes the cause of such an error. The caller must not keep its access until `next` runs.
  void prepareRetry(const InodePtr& inode, int error, Answer<Done> next);
  // Wraps the answer of an operation that has access to the inode. After such an error, the
  // operation releases its access and runs `again`.
  template <typename T>
  Answer<T> orAgain(const InodePtr& inode, Answer<T> answer, std::function<void()> again) {
    return [this, inode, answer = std::move(answer), again = std::move(again)](Result<T> result) {
      const int error = result.errnoOrZero();
      if (!needsRetry(error)) return answer(std::move(result));
      prepareRetry(inode, error, [answer, again](Status ready) {
        if (!ready) return answer(ready.error());
        again();
      });
    };
  }

 private:
  IoContext& io_;
  FileAttributes& attributes_;
  Unsharer unsharer_;
};

}  // namespace trainfs::client
