// Sets attributes, and truncates, extends and punches files. A change of size, mtime, flags or data
// has exclusive access to the inode. One that needs the data of a released file fails with
// kFileIsReleased, and can be repeated. Thread-safe.
#pragma once

#include <atomic>

#include "client/file/io/file_writes.h"

namespace trainfs::client {

class FileChanges {
 public:
  FileChanges(IoContext& io, FileReports& reports, FileAttributes& attributes, FileLayouts& layouts,
              FileWrites& writes)
      : io_(io), reports_(reports), attributes_(attributes), layouts_(layouts), writes_(writes) {}

  // With kSetSize the MDS truncates the objects first. EHOSTDOWN: that has to wait for an OST, and
  // nothing was sent. EINTR: the change was unwanted when it could start.
  void setAttributes(InodePtr inode, Identity identity, SetAttrOp op, Answer<Inodes::Taken> answer,
                     std::function<bool()> isUnwanted = nullptr);
  // The range reads as zeros afterwards. Beyond the size nothing happens, unless `extend`, which
  // comes first: EFBIG changes nothing.
  void punch(InodePtr inode, FileRange range, bool extend, Answer<Done> answer);
  // The file is at least this long afterwards, for all clients.
  void extend(InodePtr inode, uint64_t sizeBytes, Answer<Done> answer);

 private:
  Answer<Inodes::Taken> withSize(const InodePtr& inode, Answer<Inodes::Taken> answer);
  void setAttributesNow(const InodePtr& inode, const Identity& identity, SetAttrOp op,
                        Answer<Inodes::Taken> answer);
  void cutIfNeeded(Inode& inode, SetAttrOp& op);
  // Awaits setAttributesNow().
  auto apply(const InodePtr& inode, const Identity& identity, const SetAttrOp& op) {
    return awaitInsideCallback<Result<Inodes::Taken>>(
        [=, this](auto done) { setAttributesNow(inode, identity, op, std::move(done)); });
  }

  // These answer while they have exclusive access.
  Task<> serveSetAttributes(InodePtr inode, Identity identity, SetAttrOp op,
                            Answer<Inodes::Taken> answer, std::function<bool()> isUnwanted);
  Task<> servePunch(InodePtr inode, FileRange range, bool extend, Answer<Done> answer);
  Task<> serveExtend(InodePtr inode, uint64_t sizeBytes, Answer<Done> answer);

  Task<Status> punchObjects(const InodePtr& inode, FileRange range);
  Task<Status> extendNow(const InodePtr& inode, uint64_t sizeBytes);

  IoContext& io_;
  FileReports& reports_;
  FileAttributes& attributes_;
  FileLayouts& layouts_;
  FileWrites& writes_;
  std::atomic<uint32_t> cuts_{0};  // truncations in flight that need OSTs
};

}  // namespace trainfs::client
