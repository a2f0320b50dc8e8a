// Opening, creating and closing regular files. The rules for all operations are in call_context.h.
// `flags` are those of open(2).
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "client/loss/handle_users.h"
#include "client/ops/call_context.h"
#include "client/ops/namespace_ops.h"

namespace trainfs::client::ops {

// An open file. Its owner must pass it to close() exactly once. Its address identifies it to
// FileLocks, so it must not move once it holds a lock.
struct FileHandle {
  InodePtr inode;
  bool writing = false;
  Losses::Mark losses;      // the write errors that this handle has already reported
  bool appendOnly = false;  // the file had the append-only flag when it was opened for writing
  bool mappable = false;    // it was not opened with O_WRONLY
  bool executing = false;
  uint64_t lossesAtOpen = 0;                // Losses::count()
  std::shared_ptr<HandleUsers> users = {};  // null unless it is for writing
  uint32_t failedChecksAtOpen = 0;          // Inode::failedChecks
  bool isImplicit = false;                  // see openImplicitly()
};

// The flag that the kernel adds for execve(2). An open with it fails with ETXTBSY while another
// client has the file open for writing, and the other way round.
inline constexpr int kOpenToExecute = 040;

// Ignores O_TRUNC: the caller truncates with setAttributes().
void open(const CallPtr& call, InodeId id, int flags, Answer<FileHandle> answer);

// For a read from a snapshot mount that no open has preceded. It sends no request and checks
// nothing.
FileHandle openImplicitly(Client& client, InodeId id, int flags);

// Restores a handle of an earlier process, without a request. `lossMark` is the value of its mark.
FileHandle inheritHandle(Client& client, InodeId id, int flags, uint64_t lossMark);

struct CreatedFile {
  FileHandle handle;
  Entry entry;
};
// Creates and opens a file. If the name exists, fails with EEXIST under O_EXCL, and otherwise with
// ESTALE: the caller then looks the name up, checks permissions and calls open().
void create(const CallPtr& call, InodeId parent, std::string name, uint32_t mode, int flags,
            Answer<CreatedFile> answer);
// O_TMPFILE. The file is open for writing.
void createUnnamed(const CallPtr& call, InodeId parent, uint32_t mode, int flags,
                   Answer<CreatedFile> answer);

// What close(2) does for each descriptor: makes the writes visible to other clients, reports lost
// writes, and releases the record locks of `lockOwner`. For a process that has not written through
// the handle or opened it for writing, it does not wait for buffered writes.
void flush(const CallPtr& call, const FileHandle& handle, uint64_t lockOwner, Answer<Done> answer);
// fsync(2).
void sync(const CallPtr& call, const FileHandle& handle, Answer<Done> answer);
void close(Client& client, const FileHandle& handle);

}  // namespace trainfs::client::ops
