// What FileIo tells other clients after it has changed a file. It does not hold the inode's access
// meanwhile: to drop their pages, they may have to wait for what this client does with the file.
#include "client/file/file_io.h"

namespace trainfs::client {

namespace {

// One of the inode's requests to be told, as it was when the call was sent.
class Subscription {
 public:
  Subscription(InodePtr inode, Instant Inode::* field) : inode_(std::move(inode)), field_(field) {
    std::lock_guard lock(inode_->mutex);
    since_ = (*inode_).*field_;
  }
  bool isActive() const { return since_ != 0; }
  // Unless the MDS has asked again meanwhile.
  void end() const {
    std::lock_guard lock(inode_->mutex);
    if ((*inode_).*field_ == since_) (*inode_).*field_ = 0;
  }

 private:
  InodePtr inode_;
  Instant Inode::* field_;
  Instant since_;
};

}  // namespace

// The write of a killed caller may have happened.
void FileIo::tellOthers(const InodePtr& inode, Result<size_t> written, uint64_t grownBytes,
                        Answer<size_t> answer) {
  if (!written && written.error() != Errno(EINTR)) return answer(written);
  tellPages(inode, [=, this, answer = std::move(answer)](Status told) {
    if (!written) return answer(written);
    if (!told) return answer(told.error());
    tellGrowth(inode, grownBytes, [written, answer](Status) { answer(written); });
  });
}

void FileIo::tellPages(const InodePtr& inode, Answer<Done> answer) {
  const Subscription readers(inode, &Inode::tellsWritesSince);
  if (!readers.isActive()) return answer(Done{});
  mds_.wrote(inode->id, [readers, answer = std::move(answer)](Result<bool> goOn) {
    if (!goOn) return answer(goOn.error());
    if (!*goOn) readers.end();
    answer(Done{});
  });
}

// An older MDS does not have this call.
void FileIo::tellGrowth(const InodePtr& inode, uint64_t sizeBytes, Answer<Done> answer) {
  if (sizeBytes == 0) return answer(Done{});
  const Subscription openers(inode, &Inode::tellsGrowthSince);
  if (!openers.isActive()) return answer(Done{});
  mds_.grew(inode->id, sizeBytes, [openers, answer = std::move(answer)](Result<bool> goOn) {
    if (!goOn || !*goOn) openers.end();
    answer(Done{});
  });
}

}  // namespace trainfs::client
