// Reading and writing files: plans by striping, run by the DataClient, recorded in the inode,
// reported to the MDS. Any thread; nothing here blocks. Answers run on the thread that got the last
// word: data worker or MDS thread, or the caller's if nothing had to be asked.
//
// Writes go through to the OSTs before they are answered, unless the writer lets them be held back:
// then before any server is asked or told about the file's data. Size, mtime and which objects
// exist are kept here while the file is being written, and reported in fsync, at the last close,
// when the MDS recalls, and every few seconds.
#pragma once

#include <atomic>
#include <cerrno>
#include <span>

#include "client/base/alarms.h"
#include "client/base/outstanding.h"
#include "client/cache/coherence.h"
#include "client/cache/inodes.h"
#include "client/file/append_turns.h"
#include "client/file/prefetched_files.h"
#include "client/file/write_back.h"
#include "client/mds/mds_client.h"
#include "client/oss/data_client.h"
#include "client/oss/transfer.h"

namespace trainfs::client {

class FileIo {
 public:
  // Makes the kernel forget an inode's attributes, then runs the function.
  using ForgetMode = std::function<void(InodeId, std::function<void()>)>;

  FileIo(MdsClient& mds, DataClient& data, Inodes& inodes, Coherence& coherence,
         AppendTurns& appendTurns, Outstanding& recalls, Alarms& alarms, ForgetMode forgetMode)
      : mds_(mds),
        data_(data),
        inodes_(inodes),
        coherence_(coherence),
        appendTurns_(appendTurns),
        recalls_(recalls),
        alarms_(alarms),
        forgetMode_(std::move(forgetMode)) {}

  // Present attributes; the answer comes at once if this client may rely on what it knows.
  void attributes(InodePtr inode, Answer<Inodes::Taken> answer);
  // The same without waiting for an OST that is down: the result may be `estimated`.
  void attributesOrEstimate(InodePtr inode, Answer<Inodes::Taken> answer);
  // The same; and if the MDS has it no more, how it was, without links: a working directory that
  // was removed, and descriptors of O_PATH, are not open to the MDS.
  void attributesForStat(InodePtr inode, Answer<Inodes::Taken> answer);

  // No other client writes the file, or will before this one has been asked.
  bool isAlone(const InodePtr& inode) const {
    std::lock_guard lock(inode->mutex);
    return inode->isLent() && coherence_.mayCache();
  }

  // The key needs no grant to read the file, or this client has one.
  bool mayRead(InodeId id) const {
    return !inodes_.key().needsGrants() ||
           (auth::accessOf(inodes_.grants()->find(id)) & auth::kGrantRead) != 0;
  }

  // An OST that may hold part of the file is down.
  bool needsDownOst(Inode& inode) const;

  // `into` and `data` must stay valid until the answer; or they are of `transfer`. Fewer bytes than
  // asked for: the end of the file.
  void read(InodePtr inode, uint64_t offset, std::span<std::byte> into, Answer<size_t> answer,
            TransferPtr transfer = {});
  struct Writer {
    bool killPrivileges = false;  // without CAP_FSETID: set-user-ID and set-group-ID bits go first
    bool ignoresQuotas = false;   // CAP_SYS_RESOURCE; else EDQUOT where there is no room
    bool mayBeHeldBack = false;   // while no other client uses the file, see WriteBack
    // Runs once before the answer, which may also wait for other clients.
    Answer<size_t> onStored = {};
  };
  void write(InodePtr inode, uint64_t offset, std::span<const std::byte> data, Writer writer,
             Answer<size_t> answer, TransferPtr transfer = {});
  // Before the kernel reads pages that it keeps of a file that others may write. True: it has to
  // forget them once it has read them.
  void fill(InodePtr inode, Answer<bool> answer);
  // At the end of the file, wherever that is when no other client can append to it.
  struct Appended {
    uint64_t offsetBytes;
    size_t bytes;
  };
  void append(InodePtr inode, std::span<const std::byte> data, Writer writer,
              Answer<Appended> answer, TransferPtr transfer = {});
  // Nobody waits for the transfer any more, and it ends as soon as no server may have it: if none
  // was asked yet it is over, with or without an answer. What is done to the file later waits for a
  // write that may still happen.
  enum class Direction { kRead, kWrite };
  void withdraw(const InodePtr& inode, Transfer& transfer, Direction direction);

  // Any change of attributes; with kSetSize the MDS has the objects cut first. EHOSTDOWN: that has
  // to wait for an OST, and nothing was sent. EINTR: it was unwanted when its turn came.
  void setAttributes(InodePtr inode, Identity identity, SetAttrOp op, Answer<Inodes::Taken> answer,
                     std::function<bool()> isUnwanted = nullptr);
  // The range reads as zeros afterwards. Beyond the size nothing happens, unless `extend`, which
  // comes first: EFBIG changes nothing.
  void punch(InodePtr inode, FileRange range, bool extend, Answer<Done> answer);
  // The file is at least this long afterwards, for everybody.
  void extend(InodePtr inode, uint64_t sizeBytes, Answer<Done> answer);
  // The first data, or hole, from there on, as lseek(2) has it: the end of the file is a hole.
  // ENXIO: there is none.
  void seek(InodePtr inode, uint64_t offset, Sought sought, Answer<uint64_t> answer);

  // Data, size and name are on stable storage when it is answered. An error, once per mark:
  // something that was written before is lost.
  void sync(InodePtr inode, Losses::Mark mark, Answer<Done> answer);
  // Tells the MDS what was written. One after another per inode, unless urgent.
  void report(InodePtr inode, Answer<Done> answer);
  // Now and then, for what nobody waits for: unless the last one of these is still to be answered,
  // so that they do not add up while there is no MDS.
  void reportInPassing(const InodePtr& inode);
  void reportUrgently(InodePtr inode, Answer<Done> answer);
  // Runs `done` after an urgent report, or without it if buffered writes are stuck.
  void reportForRecall(const InodePtr& inode, std::function<void()> done);
  // Also if nothing was written: the reply says how much may be.
  void reportAlways(const InodePtr& inode, Answer<Done> answer) {
    reportInTurn(inode, {}, true, std::move(answer));
  }
  // What the MDS says to a writer of how much more he may write. The inode's mutex held.
  void noteRoom(Inode& inode, uint64_t room, uint64_t reported = 0) {
    rooms_.told(inode.taken, QuotaRooms::ownersOf(inode.attributes), reported, room);
  }
  // Runs `next` with nothing else of this client under way on the inode, until it drops its pass,
  // and with all that was written known to the MDS; or with the error of the report.
  using Pass = OrderedAccess::Pass;
  void exclusivelyReported(InodePtr inode, std::function<void(Status, Pass)> next);

  // Handles. The inode counts as open from the answer (or the call, for readers that need none) on.
  void open(InodePtr inode, bool writing, Answer<Done> answer);
  // A descriptor is closed: others find what was written. An error as of sync().
  void flush(InodePtr inode, bool writing, Losses::Mark mark, Answer<Done> answer);
  void close(InodePtr inode, bool writing);
  // To be kept while this client removes a name, from before it looks what is open: what is opened
  // meanwhile is told to the MDS, which orders the two.
  std::shared_ptr<void> removing() {
    mds_.hurry();  // or a file that was closed would be kept as an open one
    ++removals_;
    return {nullptr, [this](void*) { --removals_; }};
  }
  // A name of it was removed, or something open here, maybe this, was replaced by a rename: when
  // the last handle goes, the MDS is told, which keeps an unlinked file until then.
  void noteUnlinked(const InodePtr& inode);
  void noteReplaced(InodeId inode);
  // The session was evicted, and a new one was told Inodes::openFiles: what was written and not
  // reported may not be what others see.
  void loseUnreported(uint16_t mdt);

  // See ClientCallback.pauseWrites in mds.capnp.
  void pauseWrites(const InodePtr& inode, bool sync, std::function<void(bool)> done);
  // The files that wait for a fence after a failed change. Each has one ChangeRecord for that.
  size_t lateFences() const { return lateFences_; }
  // The session was evicted, so files may have been moved without pausing this client. Call it
  // before DataClient::setSession.
  void doubtLayouts(uint16_t mdt);
  // Is set when the present session with the MDT is evicted.
  Misplaced evicted(uint16_t mdt);

  // Gives the file objects of its own, by copying those that it shares with clones. A clone can
  // share them again at any time.
  void unshare(const InodePtr& inode, Answer<Done> answer);
  using Unsharer = std::function<void(InodeId, Answer<Done>)>;
  void setUnsharer(Unsharer unsharer) { unsharer_ = std::move(unsharer); }

  WriteBack& writeBack() { return writeBack_; }
  PrefetchedFiles& prefetched() { return prefetched_; }

 private:
  // For what is done with the inode's access: if the MDS wants this client to answer a recall
  // first, or the objects are shared, it lets go of the inode and comes again.
  template <typename T>
  Answer<T> orAgain(const InodePtr& inode, Answer<T> answer, std::function<void()> again) {
    return [this, inode, answer = std::move(answer), again = std::move(again)](Result<T> result) {
      if (result.errnoOrZero() == kObjectsAreShared)
        return unshare(inode, [answer, again](Status unshared) {
          if (!unshared) return answer(unshared.error());
          again();
        });
      if (result.errnoOrZero() == EINPROGRESS) return recalls_.afterAll(again);
      answer(std::move(result));
    };
  }
  // Alone on the inode, after the write-backs of mapped pages that have begun.
  void exclusively(const InodePtr& inode, OrderedAccess::Operation operation);
  void askAttributes(const InodePtr& inode, bool mayEstimate, uint32_t reportsLeft,
                     Answer<Inodes::Taken> answer);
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
  bool readPrefetched(const ReadPtr& read);  // false: the servers have to be asked
  // Its first `onMdt` bytes are what is `there`, and zeros; the others are in objects.
  void readParts(const ReadPtr& read, size_t onMdt, std::string_view there);
  // What the OSTs are to be asked for; the rest becomes zeros.
  std::vector<ReadPiece> planRead(const InodePtr& inode, const Layout& layout, uint64_t offset,
                                  std::span<std::byte> into);
  // Less than the range: zeros follow.
  void readOnMdt(const InodePtr& inode, FileRange range, Answer<std::string_view> answer);
  void writeOnMdt(const InodePtr& inode, WriteOp op, Writer writer, Answer<Done> answer);
  void zeroOnMdt(const InodePtr& inode, FileRange range, Answer<Done> answer);
  // What keeps others away from a write, until it goes.
  struct Hold {
    Pass pass;
    AppendTurns::TurnPtr turn;  // null: of no append
    bool askedForRoom = false;
    bool begun = false;  // Transfer::begin()
    bool usesReserve = false;  // it has asked for an extension of the layout already
    LayoutGuard::Ticket ticket = {};
  };
  bool takeRoom(Inode& inode, FileRange range);
  void writeNow(const InodePtr& inode, uint64_t offset, std::span<const std::byte> data,
                Writer writer, Hold hold, Answer<size_t> answer, const TransferPtr& transfer);
  struct SentWrite {
    std::vector<WritePiece> pieces;
    uint64_t offset, end;
    uint64_t settings;  // Attributes::settings as it was known then
    std::span<const std::byte> data;
    Writer writer;
    Misplaced evicted;
  };
  // Runs `next` when the MDS has confirmed the layout, or has sent a newer one.
  void confirmLayout(const InodePtr& inode, Answer<Done> next);
  // Runs `next` with whether the file has been moved since it had `layout`. Its objects may be gone
  // then, so what they have returned does not count.
  void checkMoved(const InodePtr& inode, std::shared_ptr<const Layout> layout, bool hasFailed,
                  Answer<bool> next);
  // Repeats a failed write if another layout may help. False: the failure stands.
  bool retryWrite(const InodePtr& inode, const SentWrite& sent, Errno error, Hold hold,
                  const Answer<size_t>& answer, const TransferPtr& transfer);
  bool holdBack(const InodePtr& inode, const SentWrite& write);  // false: it has to go through
  void writeThrough(const InodePtr& inode, SentWrite sent, Hold hold, Answer<size_t> answer,
                    const TransferPtr& transfer);
  // True: nothing else is unreported. The inode's mutex held.
  static bool noteWrite(Inode& inode, const SentWrite& write);
  // True: set-user-ID bits have to go first.
  bool wrote(const InodePtr& inode, const SentWrite& sent, const Verifiers& verifiers);
  // `next` runs before any other sync or ordinary report, for as long as it keeps the pass.
  void syncObjects(const InodePtr& inode, std::function<void(Status, Pass)> next);
  static UnsyncedObjects takeUnsynced(Inode& inode);
  void noteSynced(Inode& inode, const UnsyncedObjects& objects, const Result<Verifiers>& verifiers);
  void reportSynced(const InodePtr& inode, Losses::Mark mark, Status synced, Answer<Done> answer);
  Answer<Inodes::Taken> withSize(const InodePtr& inode, Answer<Inodes::Taken> answer);
  void setAttributesNow(const InodePtr& inode, const Identity& identity, SetAttrOp op,
                        Answer<Inodes::Taken> answer);
  void cutIfNeeded(Inode& inode, SetAttrOp& op);
  // What was changed is not kept by anybody any more when it is answered.
  void tellPages(const InodePtr& inode, Answer<Done> answer);
  void tellGrowth(const InodePtr& inode, uint64_t sizeBytes, Answer<Done> answer);
  // After a write. `grownBytes`: where it ends if it may have extended the file, else 0.
  void tellOthers(const InodePtr& inode, Result<size_t> written, uint64_t grownBytes,
                  Answer<size_t> answer);
  void closeNow(const InodePtr& inode, bool writing);
  void whenCutIsKnown(const InodePtr& inode, Answer<Done> next);
  void punchNow(const InodePtr& inode, FileRange range, Answer<Done> answer);
  void punchObjects(const InodePtr& inode, FileRange range, Answer<Done> answer);
  void noteModified(const InodePtr& inode);  // no data was written
  void noteMaybeModified(const InodePtr& inode);
  void extendNow(const InodePtr& inode, uint64_t sizeBytes, Answer<Done> answer);
  void seekNow(const InodePtr& inode, uint64_t offset, Sought sought, Pass pass,
               Answer<uint64_t> answer);
  // All that was written into files of the same owners: the last answer says how much more may be.
  void reportForRoom(const InodePtr& inode, Answer<Done> answer);
  // After those under way. `always`: also if nothing was written.
  void reportInTurn(const InodePtr& inode, Measured measured, bool always, Answer<Done> answer);
  // The same with what the file takes.
  void reportWithUse(const InodePtr& inode, bool always, Answer<Done> answer);
  void sendReport(const InodePtr& inode, bool stillWriting, Measured measured,
                  MdsClient::Urgency urgency, Answer<Done> answer);
  void needReadGrant(InodeId id, const Answer<Done>& answer);
  void openInTurn(const InodePtr& inode, bool writing, Answer<Done> answer);
  // True: the file has got another handle, whose close makes the last report.
  bool staysOpenForLateChanges(const InodePtr& inode);
  void reportLast(const InodePtr& inode, Pass pass);
  void measure(const InodePtr& inode, std::function<void(Measured)> next);
  void releaseInTurn(const InodePtr& inode);
  void releaseIfClosed(const InodePtr& inode, Pass pass);

  MdsClient& mds_;
  DataClient& data_;
  Inodes& inodes_;
  Coherence& coherence_;
  AppendTurns& appendTurns_;
  Outstanding& recalls_;
  Alarms& alarms_;
  std::atomic<uint32_t> cuts_{0};  // truncations in flight that need OSTs
  std::atomic<size_t> lateFences_{0};
  std::atomic<uint32_t> removals_{0};  // under way
  QuotaRooms rooms_;
  WriteBack writeBack_{data_};
  PrefetchedFiles prefetched_{coherence_};
  ForgetMode forgetMode_;
  Unsharer unsharer_;
  std::mutex evictedMutex_;
  std::map<uint16_t, std::shared_ptr<std::atomic<bool>>> evicted_;  // by MDT
};

}  // namespace trainfs::client
