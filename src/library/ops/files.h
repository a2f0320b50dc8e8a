// Opens, reads and writes regular files. `flags` are those of open(2).
#pragma once

#include <cstddef>
#include <span>
#include <string>

#include "client/ops/open_file.h"
#include "library/ops/call.h"

namespace trainfs::library {

// Closes the file when it is destroyed, which must happen before the session ends. Thread-safe.
class OpenedFile {
 public:
  OpenedFile(Client& client, client::ops::FileHandle handle, int flags)
      : client_(client),
        pin_(client.inodes(), handle.inode),
        handle_(std::move(handle)),
        flags_(flags) {}
  ~OpenedFile() { client::ops::close(client_, handle_); }
  OpenedFile(const OpenedFile&) = delete;
  OpenedFile& operator=(const OpenedFile&) = delete;

  const client::ops::FileHandle& handle() const { return handle_; }
  const InodePtr& inode() const { return handle_.inode; }
  int flags() const { return flags_; }

 private:
  Client& client_;
  const Pin pin_;
  const client::ops::FileHandle handle_;
  const int flags_;
};
using FilePtr = std::shared_ptr<OpenedFile>;

// The most that readOnce() takes.
inline constexpr size_t kReadBytesMax = 32 * kMiB;

// The checks of open(2) for a file that exists.
Task<Status> mayOpen(Call& call, const Found& found, int flags);
Task<Result<FilePtr>> openPath(Call& call, std::string path, int flags, uint32_t mode);
// Without a permission check, and without creating or truncating it.
Task<Result<FilePtr>> openInode(Call& call, InodeId inode, int flags);

struct FileRead {
  uint64_t offsetBytes = 0;
  std::span<std::byte> buffer;
  bool readsAhead = false;
  client::TransferPtr transfer = {};  // lets another thread withdraw the read
};
Task<Result<size_t>> readOnce(Call& call, const OpenedFile& file, FileRead read);
Task<Result<size_t>> readFile(Call& call, const OpenedFile& file, uint64_t offsetBytes,
                              std::span<std::byte> buffer);
Task<Result<size_t>> writeFile(Call& call, const OpenedFile& file, uint64_t offsetBytes,
                               std::span<const std::byte> data);
Task<Status> allocate(Call& call, const OpenedFile& file, int mode, FileRange range);
Task<Status> syncFile(Call& call, const OpenedFile& file);
Task<Status> flushFile(Call& call, const OpenedFile& file);  // what close(2) waits for

}  // namespace trainfs::library
