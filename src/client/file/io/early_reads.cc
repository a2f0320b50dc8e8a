#include "client/file/io/early_reads.h"

#include <xxhash.h>

#include <utility>

#include "client/cache/attribute_view.h"
#include "client/cache/handle_view.h"
#include "client/cache/layout_view.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {

namespace {

uint64_t checksumOfRead(std::span<const std::byte> data) {
  return XXH3_64bits(data.data(), data.size());
}

Time presentMtimeOf(Inode& inode) {
  return AttributeView(inode).present().mtime;
}

}  // namespace

EarlyReadPlan EarlyReads::plan(Inode& inode, FileRange range) {
  if (const MutexLock lock(mutex_); unchecked_ >= kUncheckedMax) return {};
  return LayoutView(inode).planEarlyRead(range, kVerifiedFirstBytesMax);
}

void EarlyReads::read(const Read& read, Answer<Done> answer) {
  auto done = [this, read, answer = std::move(answer)](Status status) {
    if (status.errnoOrZero() == EINTR) return answer(status);
    if (status) {
      const Served served{{read.offsetBytes, read.into.size()},
                          read.arrived->layout->source,
                          checksumOfRead(read.into)};
      // In this order: a new writer either shows here, or finds the unchecked read.
      if (noteServed(read.inode, served) && !HandleView(*read.inode).hasWriters())
        return answer(status);
    }
    LayoutView(*read.inode).forgetArrived();  // the unnamed file has probably gone with its agent
    if (read.transfer) read.transfer->rewind();
    answer(Errno(kFileIsReleased));
  };
  reads_.readArrived(read.inode, *read.arrived, read.offsetBytes, read.into, std::move(done),
                     read.transfer);
}

bool EarlyReads::noteServed(const InodePtr& inode, const Served& served) {
  const Time mtime = presentMtimeOf(*inode);
  MutexLock lock(mutex_);
  const auto [entry, isNew] = files_.try_emplace(inode.get());
  if (isNew) entry->second = std::make_shared<File>(File{inode, mtime});
  const FilePtr file = entry->second;
  if (file->isChecking) return false;
  file->served.push_back(served);
  if (inode->records != nullptr && !file->records.contains(served.fill)) {
    inode->records->raiseVersion(EarlyReadRecord::kFirstVersion);
    file->records[served.fill] = {inode->records, {inode->id, served.fill}};
  }
  ++unchecked_;
  inode->hasUncheckedReads = true;
  lock.unlock();
  if (isNew) watch(file);
  return true;
}

std::vector<InodeId> EarlyReads::inherit() {
  std::vector<InodeId> unchecked;
  for (const auto& record : io_.inodes.records()->take<EarlyReadRecord>()) {
    unchecked.push_back(record->inode);
    if (!io_.inodes.isOpen(record->inode)) continue;
    const auto inode = io_.inodes.obtain(record->inode);
    if (record->fill == kNoInode || !noteServed(inode, {.fill = record->fill}))
      HandleView(*inode).failAll();
  }
  return unchecked;
}

void EarlyReads::watch(const FilePtr& file) {
  {
    const MutexLock lock(mutex_);
    file->isChecking = false;
  }
  restores_.watch(
      file->inode, [file] { return !HandleView(*file->inode).hasHandles(); },
      [this, file](Status restored) { onRestored(file, restored); });
}

void EarlyReads::onRestored(const FilePtr& file, Status restored) {
  if (restored.errnoOrZero() == ESHUTDOWN) return;
  {
    const MutexLock lock(mutex_);
    file->isChecking = true;
  }
  if (restored) return compareFrom(file, 0);
  if (restored.error() != Errno(EINTR)) return fail(file, "its restore has failed");
  // No handle is left to fail, unless a new one reads the pages before they are gone.
  dropPages_(file->inode->id, [this, file] {
    if (!HandleView(*file->inode).hasHandles()) return end(file);
    watch(file);
  });
}

// An agent commits only what it has verified. Bytes from an attempt that was not committed have to
// equal the file's.
void EarlyReads::compareFrom(const FilePtr& file, size_t index) {
  const InodeId committed = LayoutView(*file->inode).committedFill();
  while (index < file->served.size() && file->served[index].fill == committed) ++index;
  if (index == file->served.size()) return end(file);
  const Served served = file->served[index];
  if (served.range.lengthBytes == 0)
    return fail(file, "both that download and this client were restarted before the check");
  auto buffer = std::make_shared<std::vector<std::byte>>(served.range.lengthBytes);
  auto compare = [=, this](Result<size_t> bytes) {
    if (bytes.errnoOrZero() == ESHUTDOWN) return;
    if (bytes.errnoOrZero() == kFileIsReleased) return watch(file);
    if (!bytes) return fail(file, "it cannot be read again for the check");
    if (*bytes == buffer->size() && checksumOfRead(*buffer) == served.checksum) {
      // A local read completes on this stack.
      io_.alarms.after({}, [=, this] { compareFrom(file, index + 1); });
    } else if (LayoutView(*file->inode).committedFill() == kNoInode &&
               presentMtimeOf(*file->inode) != file->mtime) {
      // The file was rewritten under its readers, which is no error.
      dropPages_(file->inode->id, [this, file] { end(file); });
    } else {
      fail(file, "that download was corrupt");
    }
  };
  reads_.read(file->inode, served.range.offsetBytes, *buffer, std::move(compare));
}

// A handle that is opened before the pages are gone can read them, so it fails too.
void EarlyReads::fail(const FilePtr& file, const char* reason) {
  spdlog::error(
      "inode {:#x}: parts of it were read during its download, and {}; its open descriptors now "
      "fail with EIO",
      file->inode->id.value, reason);
  dropPages_(file->inode->id, [this, file] {
    HandleView(*file->inode).failAll();
    end(file);
  });
}

void EarlyReads::end(const FilePtr& file) {
  LayoutView(*file->inode).forgetArrived();
  const MutexLock lock(mutex_);
  files_.erase(file->inode.get());
  unchecked_ -= file->served.size();
  file->inode->hasUncheckedReads = false;
  file->records.clear();
}

bool EarlyReads::isChecking(const Inode& inode) {
  const MutexLock lock(mutex_);
  const auto found = files_.find(&inode);
  return found != files_.end() && found->second->isChecking;
}

}  // namespace trainfs::client
