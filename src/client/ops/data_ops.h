// Operations on the data of an open file. The rules for all operations are in call_context.h. None
// of them uses the handle after its first wait.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "base/task.h"
#include "client/ops/call_context.h"
#include "client/ops/open_file.h"

namespace trainfs::client::ops {

// In both requests, an optional `transfer` owns the buffer, so that a caller that gives up need not
// wait for the OSTs. Without one, the buffer must stay valid until the answer.

enum class Direction { kRead, kWrite };
// For CallContext::onGiveUp(): withdraws the transfer if it still exists.
std::function<void()> withdrawal(Client& client, const InodePtr& inode, const TransferPtr& transfer,
                                 Direction direction);

// Waits until a released file has its data; see FileRestores::wait(). The caller holds no access to
// the inode. Its `transfer`, which may be null, has not begun and gives up its slot. ENOBUFS: too
// many calls are waiting.
Task<Status> awaitRestore(CallPtr call, InodePtr inode, TransferPtr transfer = {},
                          std::optional<uint64_t> offsetBytes = std::nullopt);
// What a call does if its result is kFileIsReleased: it waits for that, and then runs `again`.
template <typename T, typename Again>
void repeatAfterRestore(const CallPtr& call, const InodePtr& inode, const TransferPtr& transfer,
                        Answer<T> answer, Again again) {
  spawn(awaitRestore(call, inode, transfer),
        [answer = std::move(answer), again = std::move(again)](Status restored) mutable {
          if (!restored) return answer(restored.error());
          again();
        });
}

struct ReadRequest {
  uint64_t offsetBytes = 0;
  std::span<std::byte> buffer;
  int flags = 0;                // the descriptor's present flags: O_DIRECT, O_NOATIME
  bool fillsPageCache = false;  // the upper cache stores what is read
  TransferPtr transfer;
  bool retain = false;  // the memory cache stores what is fetched
};
// The result lists the memory that holds the data, which may be prefetched memory instead of the
// buffer. It is valid until the caller's next co_await, or until the answer returns. Fewer bytes
// than requested mean end of file.
Task<Result<ReadAhead::Parts>> read(CallPtr call, const FileHandle& handle, ReadRequest request);
void read(CallPtr call, const FileHandle& handle, ReadRequest request, auto answer) {
  spawn(read(std::move(call), handle, std::move(request)), std::move(answer));
}
// The same without the checks of readInSnapshot(), and only for that.
Task<Result<ReadAhead::Parts>> readUnconfirmed(CallPtr call, const FileHandle& handle,
                                               ReadRequest request);

struct WriteSource {
  int flags = 0;                  // the descriptor's present flags: O_APPEND, O_SYNC, O_DIRECT
  bool fromMapping = false;       // write-back of a shared mapping
  bool clearsPrivileges = false;  // the caller lacks CAP_FSETID
};
struct WriteMode {
  FileWrites::Writer writer;
  bool appends = false;
  bool durable = false;
  bool fromMapping = false;  // the data is copied, and no transfer is needed
};
// A step of its own, because a caller whose buffer can change after giveUp() has to copy the data
// if `writer.mayBeHeldBack` is set.
Result<WriteMode> chooseWriteMode(const CallContext& call, const FileHandle& handle,
                                  WriteSource source, size_t bytes);

struct WriteRequest {
  uint64_t offsetBytes = 0;  // of an append: where the upper cache believes the file ends
  std::span<const std::byte> data;
  WriteMode mode;
  TransferPtr transfer;
  // The upper cache may have older pages of the range that a mapping can dirty. It must drop them
  // after a successful write, before its caller goes on. See PendingWrites.
  bool shields = false;
};
// The result is the number of bytes written, which may be fewer than requested.
Task<Result<size_t>> write(CallPtr call, const FileHandle& handle, WriteRequest request);
void write(CallPtr call, const FileHandle& handle, WriteRequest request, auto answer) {
  spawn(write(std::move(call), handle, std::move(request)), std::move(answer));
}

// fallocate(2). It checks that the space exists, but does not reserve it.
void allocate(const CallPtr& call, const InodePtr& inode, int mode, FileRange range,
              Answer<Done> answer);

// SEEK_DATA and SEEK_HOLE.
void seek(const CallPtr& call, const InodePtr& inode, uint64_t offsetBytes, Sought sought,
          Answer<uint64_t> answer);

}  // namespace trainfs::client::ops
