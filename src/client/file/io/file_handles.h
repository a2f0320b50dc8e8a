// Opens and closes inodes, and keeps the MDS informed of which ones are open. Thread-safe.
#pragma once

#include <array>
#include <atomic>

#include "base/task.h"
#include "client/file/io/file_reads.h"

namespace trainfs::client {

class FileHandles {
 public:
  FileHandles(IoContext& io, FileReports& reports, FileAttributes& attributes, FileLayouts& layouts,
              const FileReads& reads)
      : io_(io), reports_(reports), attributes_(attributes), layouts_(layouts), reads_(reads) {}

  // The inode counts as open from the answer on, or from the call if a reader needs no request.
  void open(InodePtr inode, bool writing, Answer<Done> answer);
  // Adds the handle of a file that a create has opened, which began at `askedAt`. Another process
  // may have opened and closed the file before the reply. That has ended this client's open or its
  // write mark at the MDS, so this opens the file again. The handle stays even if that fails.
  Task<Status> adoptCreated(InodePtr inode, bool writing, Instant askedAt);
  void close(InodePtr inode, bool writing);

  // Held while removing a directory entry, from before checking what is open. Opens go to the MDS
  // meanwhile, which orders them with the removal.
  class Removal {
   public:
    explicit Removal(FileHandles& handles) : handles_(handles) { ++handles_.removals_; }
    ~Removal() { --handles_.removals_; }
    Removal(const Removal&) = delete;
    Removal& operator=(const Removal&) = delete;

   private:
    FileHandles& handles_;
  };

  // A link to the inode was removed, or a rename may have replaced it. The MDS keeps an unlinked
  // file until this client reports that the last handle is closed.
  void noteUnlinked(const InodePtr& inode);
  void noteReplaced(InodeId id);
  // The files that wait for a fence after a failed change. Each has one ChangeRecord for that.
  size_t lateFences() const { return lateFences_; }

 private:
  static constexpr size_t kClosingSlots = 4093;

  Task<> runOpen(InodePtr inode, bool writing, Answer<Done> answer);
  // These two leave in `access` the access under which the MDS has replied.
  Task<Status> openForReading(const InodePtr& inode, Access& access);
  Task<Status> openInTurn(const InodePtr& inode, bool writing, Access& access);
  bool mayOpenWithoutRequest(Inode& inode) const;
  Task<Status> openAtMds(Inode& inode, bool writing);
  void noteOpened(Inode& inode, bool writing, const Node& node, Instant askedAt);

  Task<> closeWriter(InodePtr inode);
  // True: the file has got another handle, whose close makes the last report.
  bool staysOpenForLateChanges(const InodePtr& inode);
  void releaseInTurn(const InodePtr& inode);
  Task<> reportAndRelease(InodePtr inode);
  // `syncAccess` ends when the request is queued.
  Task<> releaseIfClosed(Inode& inode, Access syncAccess = {});
  void noteClosing(InodeId id);
  std::atomic<Instant>& closingAt(InodeId id) { return closings_.at(id.value % closings_.size()); }

  IoContext& io_;
  FileReports& reports_;
  FileAttributes& attributes_;
  FileLayouts& layouts_;
  const FileReads& reads_;
  std::atomic<size_t> lateFences_{0};
  std::atomic<uint32_t> removals_{0};  // in flight
  // When a last report or a release last began, by a hash of the inode. It outlives the Inode. A
  // collision costs a create one needless open.
  std::array<std::atomic<Instant>, kClosingSlots> closings_{};
};

}  // namespace trainfs::client
