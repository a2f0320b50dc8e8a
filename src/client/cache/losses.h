// Changes of an inode that were answered and are lost: a server lost its memory before they were
// synced, an OST refused what was held back, or the MDS never learnt of them. Every handle that was
// open then is told so, once, at its next fsync; if none was told, the next one that is opened is.
// A close returns the error too, but leaves it for the fsync. Under the inode's mutex.
#pragma once

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <memory>

#include "client/cache/loss_ledger.h"
#include "client/records/records.h"
#include "trainfs/result.h"

namespace trainfs::client {

class Losses {
 public:
  using Mark = std::shared_ptr<uint64_t>;  // of a handle: what it has been told

  Losses() = default;
  Losses(RecordFile* records, InodeId inode, LossLedger* ledger = nullptr)
      : records_(records), inode_(inode), ledger_(ledger) {}

  // Data was lost, so a rename of the file or of a directory above it fails too.
  void add(Errno why = Errno(EIO)) {
    addForHandles(why);
    if (ledger_ != nullptr) ledger_->add(inode_, LossLedger::kData);
  }
  void addForHandles(Errno why = Errno(EIO)) {
    why_ = why;
    ++count_;
    told_ = false;
    record();
  }
  void inherit(const LossRecord& earlier) {
    why_ = Errno(earlier.error);
    count_ = std::max(count_, earlier.count);
    told_ &= earlier.told != 0;
    record();
  }
  Mark inheritMark(uint64_t earlier) const {
    return std::make_shared<uint64_t>(std::min(earlier, count_));
  }
  // Keeps the record beyond the life of this object.
  std::shared_ptr<void> recorded() const { return record_; }
  bool untold() const { return !told_; }
  Mark newMark() const { return std::make_shared<uint64_t>(told_ ? count_ : count_ - 1); }
  // An error: there are some that the handle has not been told of; now it has.
  Status take(const Mark& mark) {
    if (*mark == count_) return Done{};
    *mark = count_;
    noteTold();
    if (ledger_ != nullptr) ledger_->noteReported(inode_);
    return why_;
  }
  uint64_t count() const { return count_; }
  Status since(uint64_t count) const { return count < count_ ? Status(why_) : Status(Done{}); }
  // By a close. Programs often ignore its result, so the ledger keeps the error.
  void noteTold() {
    told_ = true;
    record();
  }

 private:
  void record() {
    record_ = shareRecord(records_, LossRecord{inode_, count_, why_.code(), told_ ? 1U : 0U});
  }

  RecordFile* records_ = nullptr;
  InodeId inode_;
  LossLedger* ledger_ = nullptr;
  std::shared_ptr<void> record_;
  uint64_t count_ = 0;
  Errno why_{EIO};    // of the last one
  bool told_ = true;  // the last one, to any handle
};

}  // namespace trainfs::client
