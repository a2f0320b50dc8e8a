#include "client/oss/borrowed_object.h"

#include <sys/stat.h>
#include <sys/uio.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <memory>

#include "trainfs/protocol/bulk.h"

namespace trainfs::client {

namespace {

// Summed while it is still in the processor's cache.
constexpr size_t kRunBytes = 4 * kBlockBytes;

}  // namespace

// Of `bytes` from there on, how many can be summed where they are.
size_t BorrowedObject::wholeBlocks(uint64_t offsetBytes, size_t bytes) const {
  if (offsetBytes % kBlockBytes != 0) return 0;
  return offsetBytes + bytes == loan_.sizeBytes ? bytes : bytes / kBlockBytes * kBlockBytes;
}

BorrowedObject::Outcome BorrowedObject::readBlocks(uint64_t offsetBytes,
                                                   std::span<std::byte> into) const {
  for (size_t done = 0; done < into.size();) {
    iovec place{into.data() + done, into.size() - done};
    ssize_t got =
        preadv2(*loan_.file, &place, 1, static_cast<off_t>(offsetBytes + done), RWF_NOWAIT);
    if (got < 0 && errno == EINTR) continue;
    if (got == 0) return Outcome::kChanged;  // shorter now
    if (got < 0) return Outcome::kNotInMemory;
    done += got;
  }
  bool same = verifyPieces(offsetBytes, into, loan_.sums.data() + offsetBytes / kBlockBytes);
  return same ? Outcome::kRead : Outcome::kChanged;
}

BorrowedObject::Outcome BorrowedObject::read(uint64_t offsetBytes,
                                             std::span<std::byte> into) const {
  if (validity_ && validity_->hasExpired()) return Outcome::kExpired;
  uint64_t end = std::max(offsetBytes, loan_.sizeBytes);  // of what is there, or nothing is
  if (into.size() > end - offsetBytes) {
    struct stat attributes;
    if (fstat(*loan_.file, &attributes) != 0 ||
        static_cast<uint64_t>(attributes.st_size) != loan_.sizeBytes)
      return Outcome::kChanged;
    auto behind = into.subspan(end - offsetBytes);
    std::memset(behind.data(), 0, behind.size());
    into = into.first(end - offsetBytes);
  }
  while (!into.empty()) {
    size_t bytes = std::min(wholeBlocks(offsetBytes, into.size()), kRunBytes);
    Outcome outcome;
    if (bytes > 0) {
      outcome = readBlocks(offsetBytes, into.first(bytes));
    } else {
      thread_local auto block = std::make_unique_for_overwrite<std::byte[]>(kBlockBytes);
      uint64_t begin = offsetBytes / kBlockBytes * kBlockBytes;
      size_t blockBytes = std::min(kBlockBytes, loan_.sizeBytes - begin);
      outcome = readBlocks(begin, {block.get(), blockBytes});
      bytes = std::min(into.size(), begin + blockBytes - offsetBytes);
      std::memcpy(into.data(), block.get() + (offsetBytes - begin), bytes);
    }
    if (outcome != Outcome::kRead) return outcome;
    into = into.subspan(bytes);
    offsetBytes += bytes;
  }
  // This is the check that counts: the thread may have been stopped since the first one.
  if (validity_ && validity_->hasExpired()) return Outcome::kExpired;
  return isForfeit() ? Outcome::kChanged : Outcome::kRead;
}

bool BorrowedObject::isDestroyed() const {
  struct stat attributes;
  return fstat(*loan_.file, &attributes) != 0 || attributes.st_nlink == 0;
}

}  // namespace trainfs::client
