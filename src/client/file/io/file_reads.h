// Reads files from the prefetched files, the MDT and the OSTs, and finds their holes. Thread-safe.
#pragma once

#include <span>

#include "client/file/io/file_layouts.h"
#include "client/file/prefetched_files.h"
#include "client/oss/transfer.h"

namespace trainfs::client {

class FileReads {
 public:
  FileReads(IoContext& io, FileAttributes& attributes, FileLayouts& layouts)
      : io_(io), attributes_(attributes), layouts_(layouts) {}

  // The key needs no grant to read the file, or this client has one.
  bool mayRead(InodeId id) const {
    return !io_.inodes.key().needsGrants() ||
           (auth::accessOf(io_.inodes.grants()->find(id)) & auth::kGrantRead) != 0;
  }
  // `into` belongs to `transfer`, or stays valid until the answer. A short read is the end of the
  // file.
  void read(InodePtr inode, uint64_t offset, std::span<std::byte> into, Answer<size_t> answer,
            TransferPtr transfer = {});
  // The caller has stopped waiting. If no request was sent yet, there may be no answer.
  void withdraw(const InodePtr& inode, Transfer& transfer);
  // Call it before the kernel fills its page cache from a file that other clients may write. True:
  // the pages must be invalidated after the read.
  void fill(InodePtr inode, Answer<bool> answer);
  // SEEK_DATA and SEEK_HOLE of lseek(2). The end of the file is a hole. ENXIO: there is none.
  void seek(InodePtr inode, uint64_t offset, Sought sought, Answer<uint64_t> answer);

  PrefetchedFiles& prefetched() { return prefetched_; }

 private:
  struct Read {
    InodePtr inode;
    uint64_t offset;
    std::span<std::byte> into;
    Answer<size_t> answer;
    TransferPtr transfer;
    Pass pass = {};
    std::shared_ptr<const Layout> layout = {};
  };
  using ReadPtr = std::shared_ptr<Read>;

  void readNow(const ReadPtr& read);
  bool readPrefetched(const ReadPtr& read);  // false: it must go to the servers
  // If the result is shorter than the range, zeros follow.
  void readOnMdt(const InodePtr& inode, FileRange range, Answer<std::string_view> answer);
  // The first `onMdt` bytes are `there`, padded with zeros. The others are in objects.
  void readParts(const ReadPtr& read, size_t onMdt, std::string_view there);
  // Returns the pieces to request from the OSTs, and fills the rest with zeros.
  std::vector<ReadPiece> planRead(const InodePtr& inode, const Layout& layout, uint64_t offset,
                                  std::span<std::byte> into);
  void seekNow(const InodePtr& inode, uint64_t offset, Sought sought, Pass pass,
               Answer<uint64_t> answer);

  IoContext& io_;
  FileAttributes& attributes_;
  FileLayouts& layouts_;
  PrefetchedFiles prefetched_{io_.coherence};
};

}  // namespace trainfs::client
