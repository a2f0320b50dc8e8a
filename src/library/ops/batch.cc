#include "library/ops/batch.h"

#include <fcntl.h>

#include <algorithm>

#include "client/cache/attribute_view.h"
#include "library/base/process.h"
#include "library/ops/paths.h"

namespace trainfs::library {

void Batch::start() {
  const size_t count = readers_ = std::min(reads_.size(), kReadersMax);
  const auto work = call_.session().backgroundWork();
  for (size_t i = 0; i < count; ++i) spawn(runReader(work, shared_from_this()));
}

// The session outlives `work`, and so the batch, whose files it may have to close.
Task<> Batch::runReader(std::shared_ptr<void> work, std::shared_ptr<Batch> batch) {
  co_await batch->call_.loop().enter();
  while (BatchedRead* read = batch->takeNext()) {
    read->result = co_await retryStale<size_t>([&] { return batch->perform(*read); });
    read->file = nullptr;
  }
  batch = nullptr;
  work = nullptr;
}

// Null ends a reader.
BatchedRead* Batch::takeNext() {
  const std::lock_guard lock(mutex_);
  if (!isCancelled_ && next_ < reads_.size()) return &reads_[next_++];
  if (--readers_ == 0) changed_.notify_all();
  return nullptr;
}

// Null if only the size is wanted.
Task<Result<FilePtr>> Batch::openForRead(BatchedRead& read) {
  const auto found = co_await find(call_, read.path);
  if (!found) co_return found.error();
  if (const auto allowed = co_await mayOpen(call_, *found, O_RDONLY); !allowed)
    co_return allowed.error();
  read.fileBytes = found->attributes.sizeBytes;
  if (read.buffer.empty()) co_return FilePtr();
  co_return co_await openInode(call_, found->id(), O_RDONLY);
}

Task<Result<size_t>> Batch::perform(BatchedRead& read) {
  const client::IdleGate::Use use(call_.client().idleGate());
  if (use.mustWait()) {
    if (const auto woken = co_await call_.wakeSessions(); !woken) co_return woken.error();
  }
  FilePtr file = read.file;
  if (!file) {
    client::CallEvent event{.kind = client::CallEvent::Kind::kMetadata};
    if (const auto admitted = co_await call_.admit(event); !admitted) co_return admitted.error();
    auto opened = co_await openForRead(read);
    call_.count(event);
    if (!opened) co_return opened.error();
    file = *std::move(opened);
    if (!file) co_return size_t{0};
  } else if (read.buffer.empty()) {
    if (const auto found = co_await call_.refresh(file->inode()); !found) co_return found.error();
  }
  size_t done = 0;
  while (done < read.buffer.size()) {
    const auto part = read.buffer.subspan(done, std::min(read.buffer.size() - done, kReadBytesMax));
    const auto bytes = co_await readPart(*file, read.offsetBytes + done, part);
    if (!bytes) co_return bytes;
    done += *bytes;
    if (*bytes < part.size()) break;
  }
  read.fileBytes = client::AttributeView(*file->inode()).present().sizeBytes;
  co_return done;
}

Task<Result<size_t>> Batch::readPart(const OpenedFile& file, uint64_t offsetBytes,
                                     std::span<std::byte> buffer) {
  const auto transfer = std::make_shared<client::Transfer>(nullptr, nullptr);
  decltype(transfers_)::iterator entry;
  {
    const std::lock_guard lock(mutex_);
    if (isCancelled_) co_return Errno(ECANCELED);
    entry = transfers_.insert(transfers_.end(), transfer);
  }
  const auto bytes = co_await readOnce(call_, file, {offsetBytes, buffer, false, transfer});
  const std::lock_guard lock(mutex_);
  transfers_.erase(entry);
  if (isCancelled_) changed_.notify_all();
  co_return bytes;
}

bool Batch::wait(std::chrono::milliseconds timeout) {
  std::unique_lock lock(mutex_);
  return changed_.wait_for(lock, timeout, [this] { return readers_ == 0; });
}

// It withdraws again and again, because a read of a file that has been moved starts over.
void Batch::cancel() {
  constexpr std::chrono::milliseconds kRetryDelay{20};
  std::unique_lock lock(mutex_);
  isCancelled_ = true;
  for (;;) {
    bool isAnyInFlight = false;
    for (auto& transfer : transfers_) {
      if (transfer && transfer->withdraw()) transfer = nullptr;
      isAnyInFlight |= transfer != nullptr;
    }
    if (!isAnyInFlight) return;
    call_.client().data().withdraw();
    changed_.wait_for(lock, kRetryDelay);
    leaveIfBroken();
  }
}

}  // namespace trainfs::library
