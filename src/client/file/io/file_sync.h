// Makes earlier writes durable or visible, and detects those that an OSS has lost. Thread-safe.
#pragma once

#include "client/file/io/file_layouts.h"

namespace trainfs::client {

class FileSync {
 public:
  FileSync(IoContext& io, FileReports& reports, FileLayouts& layouts)
      : io_(io), reports_(reports), layouts_(layouts) {}

  // Data, size and directory entry are on stable storage at the answer. If an earlier write was
  // lost, it fails once for each mark. With a null mark, the caller checks that.
  void sync(InodePtr inode, Losses::Mark mark, Answer<Done> answer);
  // For the close of a descriptor: other clients see what was written. It fails as sync() does.
  void flush(InodePtr inode, bool writing, Losses::Mark mark, Answer<Done> answer);
  // See ClientCallback.pauseWrites in mds.capnp.
  void pauseWrites(const InodePtr& inode, bool sync, std::function<void(bool)> done);

 private:
  Task<> serveSync(InodePtr inode, Losses::Mark mark, Answer<Done> answer);
  Task<> serveFlush(InodePtr inode, bool writing, Losses::Mark mark, Answer<Done> answer);
  Task<> finishPause(InodePtr inode, bool sync, std::function<void(bool)> done);
  // The caller has exclusive access to Inode::syncs.
  Task<Status> syncObjects(const InodePtr& inode);

  IoContext& io_;
  FileReports& reports_;
  FileLayouts& layouts_;
};

}  // namespace trainfs::client
