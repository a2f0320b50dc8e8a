// Reads files from the MDT and the OSTs, and finds their holes. It is the lowest DataSource.
// Thread-safe.
#pragma once

#include <span>

#include "client/file/data_source.h"
#include "client/file/io/file_layouts.h"
#include "client/file/io/file_restores.h"
#include "client/oss/transfer.h"

namespace trainfs::client {

class FileReads final : public DataSource {
 public:
  FileReads(IoContext& io, FileAttributes& attributes, FileRestores& restores, FileLayouts& layouts)
      : io_(io), attributes_(attributes), restores_(restores), layouts_(layouts) {}

  // The key needs no grant to read the file, or this client has one.
  bool mayRead(InodeId id) const {
    return !io_.inodes.key().needsGrants() ||
           (auth::accessOf(io_.inodes.grants()->find(id)) & auth::kGrantRead) != 0;
  }
  // It fails with kFileIsReleased before the transfer begins, so no prefetcher starts a restore.
  void read(InodePtr inode, uint64_t offset, std::span<std::byte> into, Answer<size_t> answer,
            TransferPtr transfer = {}) override;
  // Fills all of `into`, whose range has arrived, from the unnamed file of a restore.
  void readArrived(const InodePtr& inode, const ArrivedData& arrived, uint64_t offset,
                   std::span<std::byte> into, Answer<Done> answer, const TransferPtr& transfer);
  // The caller has stopped waiting. A read that is queued for access fails with EINTR at once.
  void withdraw(const InodePtr& inode, Transfer& transfer);
  // Call it before the kernel fills its page cache, unless IoContext::isAlone(). True: the
  // pages must be invalidated after the read.
  Task<Result<bool>> fill(const InodePtr& inode);
  // SEEK_DATA and SEEK_HOLE of lseek(2). The end of the file is a hole. ENXIO: there is none.
  void seek(InodePtr inode, uint64_t offset, Sought sought, Answer<uint64_t> answer);

 private:
  Task<> serveRead(Request read);
  // The caller of these has access to the inode.
  Task<Result<size_t>> readNow(Request& read);
  // Begins the transfer, and fills the first `bytes` of its buffer.
  Task<Status> readOnMdt(const Request& read, size_t bytes);
  // Returns the pieces to request from the OSTs, and fills the rest with zeros.
  std::vector<ReadPiece> planRead(const InodePtr& inode, const Layout& layout, uint64_t offset,
                                  std::span<std::byte> into);
  Task<> serveSeek(InodePtr inode, uint64_t offset, Sought sought, Answer<uint64_t> answer);
  Task<Result<uint64_t>> seekNow(const InodePtr& inode, uint64_t offset, Sought sought);

  IoContext& io_;
  FileAttributes& attributes_;
  FileRestores& restores_;
  FileLayouts& layouts_;
};

}  // namespace trainfs::client
