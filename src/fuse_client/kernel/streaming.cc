#include "fuse_client/kernel/streaming.h"

#include <algorithm>

#include "client/cache/attribute_view.h"
#include "client/cache/read_view.h"
#include "striping/layout.h"

namespace trainfs::client {

void Streaming::configure(const ClientOptions& options, bool hasMemoryCache, uint64_t memoryBytes) {
  const uint64_t halfBytes = std::max(memoryBytes / 2, kBudgetBytesLeast);
  hasMinimum_ = options.streamMinBytes != 0;
  const uint64_t budgetBytes = options.streamAfterBytes != 0 ? options.streamAfterBytes : halfBytes;
  budgetBytes_ = budgetBytes;
  retainedBytesLeast_ = hasMinimum_ ? options.streamMinBytes : std::max(halfBytes, budgetBytes);
  hasMemoryCache_ = hasMemoryCache;
  which_ = options.streamed;
}

void Streaming::choose(KernelHandle& handle) {
  Inode& file = *handle.file.inode;
  if (which_ == Streamed::kNone) return;
  const auto basis = ReadView(file).streamingBasis();
  if (!basis || basis->sizeBytes < std::min<uint64_t>(largeBytes(), retainedBytesLeast_)) return;
  if (auto directory = inodes_.find(basis->parent); directory && wantsPages(*directory)) return;
  const bool isLocal = isHere(file.id, *basis->layout);
  handle.streamed = isStreamed(file, *basis, isLocal);
  handle.retained = handle.streamed && !isLocal && which_ == Streamed::kAuto && hasMemoryCache_;
}

// Without a memory cache, a remote file that has a second reader goes into the page cache (as in
// 2Q: Johnson and Shasha, VLDB 1994).
bool Streaming::isStreamed(Inode& file, const StreamingBasis& basis, bool isLocal) {
  const Streamed which = which_;
  const bool isLarge = basis.sizeBytes >= kFileBytesLeast;
  if (which != Streamed::kAuto) return isLarge && (isLocal || which == Streamed::kAll);
  if (isLocal) return isStreamedByHistory(file, basis, isLocal);
  if (!hasMemoryCache_)
    return isLarge && basis.handles == 1 && file.hints.streamedBytes < kPassBytesLeast;
  if (basis.sizeBytes >= retainedBytesLeast_) return true;
  return !hasMinimum_ && isStreamedByHistory(file, basis, isLocal);
}

bool Streaming::isStreamedByHistory(Inode& file, const StreamingBasis& basis, bool isLocal) {
  if (basis.sizeBytes < largeBytes()) return false;
  ReadHints& hints = file.hints;
  const uint64_t readAt = hints.readAt;  // before the total, which is then not behind it
  const FileHistory history{.sizeBytes = basis.sizeBytes,
                            .streamedBytes = hints.streamedBytes,
                            .filledBytes = hints.filledBytes,
                            .sinceReadBytes = reads_.totalBytes() - readAt,
                            .wasReread = hints.wasReread,
                            .hasOtherHandles = basis.handles > 1,
                            .isLocal = isLocal};
  const StreamChoice choice = chooseStreaming(history, reads_.recentBytes(), budgetBytes_);
  // Earlier evictions no longer count against the file.
  if (choice == StreamChoice::kReadAgain)
    hints.filledBytes = std::min(history.filledBytes, basis.sizeBytes);
  // The streamed reader is the faster one, so the memory cache must keep its data for the others.
  if (choice == StreamChoice::kShared) hints.hasSeveralReaders = true;
  return choice == StreamChoice::kStream;
}

bool Streaming::isHere(InodeId file, const Layout& layout) const {
  auto objects = striping::objectsOf(file, layout, true);
  return !objects.empty() &&
         std::ranges::all_of(objects, [&](auto& placed) { return data_.isLocal(placed.chain); });
}

uint64_t Streaming::noteRead(KernelHandle& handle, FileRange range, bool fillsPages) {
  Inode& file = *handle.file.inode;
  if (!fillsPages && !handle.streamed) return 0;
  // Each mmap(2) of a handle that bypasses the page cache drops the file's pages, also those of
  // other processes.
  if (fillsPages && !handle.cached) wantPages(file);
  if (!fillsPages) noteReadSize(handle, range.lengthBytes);

  const uint64_t sizeBytes = AttributeView(file).present().sizeBytes;
  if (handle.retained) file.hints.isReadOnce = isReadOnce(file, sizeBytes);
  const uint64_t bytes = addToHistory(file, sizeBytes, range, fillsPages);
  return fillsPages ? 0 : bytes;
}

void Streaming::noteSharedRead(Inode& file, FileRange range) {
  addToHistory(file, AttributeView(file).present().sizeBytes, range, /*fillsPages=*/false);
}

bool Streaming::isUncached(const KernelHandle& handle) const {
  Inode& file = *handle.file.inode;
  return handle.streamed &&
         (!handle.retained || isReadOnce(file, AttributeView(file).present().sizeBytes));
}

bool Streaming::isReadOnce(const Inode& file, uint64_t sizeBytes) const {
  const ReadHints& hints = file.hints;
  return sizeBytes < retainedBytesLeast_ && !hints.hasSeveralReaders && !hints.wasReread &&
         hints.streamedBytes + hints.filledBytes < sizeBytes;
}

uint64_t Streaming::addToHistory(Inode& file, uint64_t sizeBytes, FileRange range,
                                 bool fillsPages) {
  const uint64_t bytes =
      std::min(range.endBytes(), sizeBytes) - std::min(range.offsetBytes, sizeBytes);
  if (sizeBytes < largeBytes()) return bytes;
  ReadHints& hints = file.hints;
  const uint64_t marks = marksIn(range, sizeBytes);
  if (marks != 0 && (hints.readMarks.fetch_or(marks) & marks) != 0) hints.wasReread = true;
  (fillsPages ? hints.filledBytes : hints.streamedBytes) += bytes;
  hints.readAt = reads_.add(bytes);
  return bytes;
}

// In a row: the kernel cuts a small end off each large read into memory that begins within a page.
void Streaming::noteReadSize(KernelHandle& handle, size_t bytes) {
  if (bytes >= kReadBytesLeast) {
    handle.smallReads = 0;
  } else if (++handle.smallReads == kSmallReadsMax) {
    // The files of a directory are read alike, and often once each.
    if (auto directory = inodes_.find(wantPages(*handle.file.inode))) wantPages(*directory);
  }
}

InodeId Streaming::wantPages(Inode& inode) {
  return ReadView(inode).markWantsPages();
}

}  // namespace trainfs::client
