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
    WriteBack::Mode holding = WriteBack::Mode::kGather;
    // Runs once before the answer, which may also wait for other clients.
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
  void whenCutIsKnown(const InodePtr& inode, Answer<Done> next);
  void zeroOnMdt(const InodePtr& inode, FileRange range, Answer<Done> answer);
  void noteModified(const InodePtr& inode);  // no data was written
  void noteMaybeModified(const InodePtr& inode);

 private:
  // Keeps conflicting operations away from a write until it is destroyed.
  struct Hold {
    Pass pass;
    AppendTurns::TurnPtr turn;  // null: it is no append
    bool askedForRoom = false;
    bool begun = false;        // Transfer::begin()
    bool usesReserve = false;  // it has asked for an extension of the layout already
    LayoutGuard::Ticket ticket = {};
  };
  struct SentWrite {
    std::vector<WritePiece> pieces;
    uint64_t offset, end;
    uint64_t settings;  // Attributes::settings as it was known then
    std::span<const std::byte> data;
    Writer writer;
    Misplaced evicted;
    std::shared_ptr<WriteSession> session = {};  // null: the write is never buffered
  };

  void writeNow(const InodePtr& inode, uint64_t offset, std::span<const std::byte> data,
                Writer writer, Hold hold, Answer<size_t> answer, const TransferPtr& transfer);
  void restore(const InodePtr& inode, const TransferPtr& transfer, Answer<Done> next);
  // As writeNow(), for a write whose first `onMdt` bytes belong on the MDT.
  void startOnMdt(const InodePtr& inode, uint64_t offset, std::span<const std::byte> data,
                  size_t onMdt, const Writer& writer, Hold&& hold, Answer<size_t>&& answer,
                  const TransferPtr& transfer);
  void writeOnMdt(const InodePtr& inode, WriteOp op, Writer writer, Answer<Done> answer);
  void holdOrSend(const InodePtr& inode, SentWrite sent, Hold hold, Answer<size_t> answer,
                  const TransferPtr& transfer);
  WriteBack::Outcome holdBack(const InodePtr& inode, const SentWrite& write);
  void writeThrough(const InodePtr& inode, SentWrite sent, Hold hold, Answer<size_t> answer,
                    const TransferPtr& transfer);
  // Repeats a failed write if another layout may help. False: the failure stands.
  bool retryWrite(const InodePtr& inode, const SentWrite& sent, Errno error, Hold hold,
                  const Answer<size_t>& answer, const TransferPtr& transfer);
  // True: nothing else is unreported.
  static bool noteWrite(Inode& inode, const SentWrite& write) REQUIRES(inode.mutex);
  // True: set-user-ID bits have to go first.
  bool wrote(const InodePtr& inode, const SentWrite& sent, const Verifiers& verifiers);

  IoContext& io_;
  FileReports& reports_;
  FileAttributes& attributes_;
  FileRestores& restores_;
  FileLayouts& layouts_;
  AppendTurns& appendTurns_;
  const ForgetMode forgetMode_;
};

}  // namespace trainfs::client
