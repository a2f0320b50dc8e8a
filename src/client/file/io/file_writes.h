// Writes and appends, and records them in the inode for FileReports. The servers have the data at
// the answer, unless the writer allows buffering. Data on the MDT is durable then. Thread-safe.
#pragma once

#include <span>

#include "client/file/append_turns.h"
#include "client/file/io/file_layouts.h"
#include "client/file/io/file_restores.h"
#include "client/oss/transfer.h"

namespace trainfs::client {

class FileWrites {
 public:
  // Invalidates the kernel's attributes of an inode, then runs the function.
  using ForgetMode = std::function<void(InodeId, std::function<void()>)>;

  FileWrites(IoContext& io, FileReports& reports, FileAttributes& attributes,
             FileRestores& restores, FileLayouts& layouts, AppendTurns& appendTurns,
             ForgetMode forgetMode)
      : io_(io),
        reports_(reports),
        attributes_(attributes),
        restores_(restores),
        layouts_(layouts),
        appendTurns_(appendTurns),
        forgetMode_(std::move(forgetMode)) {}

  struct Writer {
    bool killPrivileges = false;  // without CAP_FSETID: set-user-ID and set-group-ID bits go first
    bool ignoresQuotas = false;   // CAP_SYS_RESOURCE; else a write can fail with EDQUOT
    bool mayBeHeldBack = false;   // while no other client uses the file, see WriteBack
    bool syncFollows = false;     // as with O_SYNC, so a small write takes the sync along
    WriteBack::Mode holding = WriteBack::Mode::kGather;
    // Runs once before the answer, which may also wait for other clients. It does not run for a
    // write that is withdrawn while it is queued for access.
    Answer<size_t> onStored = {};
  };
  // `data` belongs to `transfer`, or stays valid until the answer. Both functions keep their access
  // to the inode while they wait for a restore, so the caller should wait for that first.
  void write(InodePtr inode, uint64_t offset, std::span<const std::byte> data, Writer writer,
             Answer<size_t> answer, TransferPtr transfer = {});
  struct Appended {
    uint64_t offsetBytes;
    size_t bytes;
  };
  // Writes at the end of the file, while no other client can append to it.
  void append(InodePtr inode, std::span<const std::byte> data, Writer writer,
              Answer<Appended> answer, TransferPtr transfer = {});
  // As FileReads::withdraw(). Later operations on the file wait for a write that may still happen.
  void withdraw(const InodePtr& inode, Transfer& transfer);

  // The steps that a punch shares with a write. The caller has access to the inode.
  Task<Status> settleTruncation(const InodePtr& inode);
  Task<Status> zeroOnMdt(const InodePtr& inode, FileRange range);
  void noteModified(const InodePtr& inode);  // no data was written
  void noteMaybeModified(const InodePtr& inode);

 private:
  struct Write;
  struct Attempt;
  enum class Step : uint8_t;
  using Ticket = LayoutGuard::Ticket;

  Task<> serveWrite(Write write, Answer<size_t> answer);
  Task<> serveAppend(Write write, Answer<Appended> answer);
  // The caller has access to the inode, and keeps `ticket` until it has called finish().
  Task<Status> writeNow(Write& write, Ticket& ticket);
  void finish(Write& write, Status status, bool grows, Answer<size_t> answer);
  Task<> finishAfterReport(Write write, bool grows, Answer<size_t> answer);

  // Sets `ticket`, which must be null, and decides what the write needs next.
  Result<Step> plan(Write& write, Attempt& attempt, Ticket& ticket);
  // Runs a step that comes before kSend.
  Task<Status> prepare(Step step, Write& write, const Attempt& attempt, Ticket ticket);
  Task<Status> restore(const Write& write);
  // These three release the ticket as soon as their request is queued.
  Task<Status> instantiate(const InodePtr& inode, const Attempt& attempt, Ticket ticket);
  Task<Status> writeMdtPart(Write& write, size_t bytes, Ticket ticket);
  Task<Status> writeOnMdt(const InodePtr& inode, WriteOp op, bool ignoresQuotas, Ticket ticket);

  WriteBack::Outcome holdBack(const Write& write, const Attempt& attempt);
  Task<Result<Verifiers>> writeThrough(const Write& write, const Attempt& attempt);
  // After a failed attempt. True: another layout may help. False: the failure stands.
  Task<bool> prepareRetry(Write& write, const Attempt& attempt, Errno error, Ticket& ticket);
  // True: set-user-ID bits have to go first.
  bool wrote(const Write& write, const Attempt& attempt, const Verifiers& verifiers);
  // A write makes the kernel ask for new times and size, but not for a new mode.
  auto invalidateMode(InodeId id) {
    return awaitCallback([this, id](auto done) { forgetMode_(id, std::move(done)); });
  }

  IoContext& io_;
  FileReports& reports_;
  FileAttributes& attributes_;
  FileRestores& restores_;
  FileLayouts& layouts_;
  AppendTurns& appendTurns_;
  const ForgetMode forgetMode_;
};

}  // namespace trainfs::client
