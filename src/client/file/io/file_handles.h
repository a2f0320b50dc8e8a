// Opens and closes inodes, and keeps the MDS informed of which ones are open. Thread-safe.
#pragma once

#include <atomic>

#include "client/file/io/file_reads.h"

namespace trainfs::client {

class FileHandles {
 public:
  FileHandles(IoContext& io, FileReports& reports, FileAttributes& attributes, FileLayouts& layouts,
              const FileReads& reads)
      : io_(io), reports_(reports), attributes_(attributes), layouts_(layouts), reads_(reads) {}

  // The inode counts as open from the answer on, or from the call if a reader needs no request.
  void open(InodePtr inode, bool writing, Answer<Done> answer);
  void close(InodePtr inode, bool writing);
  // Keep the result while removing a directory entry, from before checking what is open. Opens go
  // to the MDS meanwhile, which orders them with the removal.
  std::shared_ptr<void> removing() {
    io_.mds.hurry();  // or a file that was closed would be kept as an open one
    ++removals_;
    return {nullptr, [this](void*) { --removals_; }};
  }
  // A link to the inode was removed, or a rename may have replaced it. The MDS keeps an unlinked
  // file until this client reports that the last handle is closed.
  void noteUnlinked(const InodePtr& inode);
  void noteReplaced(InodeId id);
  // The files that wait for a fence after a failed change. Each has one ChangeRecord for that.
  size_t lateFences() const { return lateFences_; }

 private:
  void needReadGrant(InodeId id, const Answer<Done>& answer);
  void openInTurn(const InodePtr& inode, bool writing, Answer<Done> answer);
  void closeNow(const InodePtr& inode, bool writing);
  // True: the file has got another handle, whose close makes the last report.
  bool staysOpenForLateChanges(const InodePtr& inode);
  void reportLast(const InodePtr& inode, Pass pass);
  void releaseInTurn(const InodePtr& inode);
  void releaseIfClosed(const InodePtr& inode, Pass pass);

  IoContext& io_;
  FileReports& reports_;
  FileAttributes& attributes_;
  FileLayouts& layouts_;
  const FileReads& reads_;
  std::atomic<size_t> lateFences_{0};
  std::atomic<uint32_t> removals_{0};  // in flight
};

}  // namespace trainfs::client
