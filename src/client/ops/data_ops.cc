#include "client/ops/data_ops.h"

#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <sys/stat.h>

#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "client/file/file_flags.h"
#include "client/heat/read_heat.h"
#include "client/ops/attribute_ops.h"
#include "client/ops/key_access.h"
#include "protocol/permissions.h"

namespace trainfs::client::ops {

namespace {

// Ends a write's entry in PendingWrites, also if the write is withdrawn and never answers.
class PendingWrite {
 public:
  PendingWrite(InodePtr inode, FileRange range, bool shields, const Waiter& start)
      : inode_(std::move(inode)),
        range_(range),
        record_(inode_->records, {inode_->id, ChangeRecord::Stage::kInFlight}),
        ticket_(inode_->writes.begin(
            range, shields ? PendingWrites::Source::kShieldedCall : PendingWrites::Source::kCall,
            start)) {}
  ~PendingWrite() { end(false); }
  PendingWrite(const PendingWrite&) = delete;
  PendingWrite& operator=(const PendingWrite&) = delete;

  void end(bool written) {
    if (std::exchange(ended_, true)) return;
    record_ = {};
    if (!written) inode_->writes.unshield(range_);
    inode_->writes.stored(ticket_);
    inode_->writes.visible(ticket_);
  }

 private:
  const InodePtr inode_;
  const FileRange range_;
  Recorded<ChangeRecord> record_;
  const PendingWrites::Ticket ticket_;
  bool ended_ = false;
};

ReadAhead::Reader readerOf(const ReadRequest& request) {
  if ((request.flags & O_DIRECT) != 0) return ReadAhead::Reader::kDirect;
  return request.fillsPageCache ? ReadAhead::Reader::kCached : ReadAhead::Reader::kUncached;
}

struct HandleRead {
  CallPtr call;
  InodePtr inode;
  uint32_t failedChecksAtOpen = 0;
  ReadRequest request;
  Answer<ReadAhead::Parts> answer;

  FileRange range() const { return {request.offsetBytes, request.buffer.size()}; }
  bool hasFailed() const { return inode->failedChecks != failedChecksAtOpen; }
  EarlyReads& earlyReads() const { return call->client().files().earlyReads(); }
};
using HandleReadPtr = std::shared_ptr<const HandleRead>;

void readOrRestore(const HandleReadPtr& read);

void deliverRead(const HandleRead& read, ReadAhead::Parts parts, bool dropsPages) {
  if (read.hasFailed()) return read.answer(Errno(EIO));
  auto& client = read.call->client();
  if (dropsPages) client.upperCache().invalidatePagesLater(read.inode->id);
  client.accessTimes().read(read.inode, read.request.flags);
  read.answer(parts);
}

// Runs `next` a moment later, or when the running check of the file's early reads has ended.
void afterCheck(const HandleReadPtr& read, std::function<void()> next) {
  constexpr std::chrono::milliseconds kInterval{5};
  read->call->client().alarms().after(kInterval, [read, next = std::move(next)] {
    if (read->call->hasGivenUp()) return read->answer(Errno(EINTR));
    if (read->earlyReads().isChecking(*read->inode)) return afterCheck(read, next);
    next();
  });
}

// An error waits for a running check, so that a program that opens the file again has a good
// handle.
void readAfterRestore(const HandleReadPtr& read, std::optional<uint64_t> offsetBytes) {
  auto next = [read](Status restored) {
    if (restored) return readOrRestore(read);
    if (restored.error() != Errno(EIO) || !read->inode->hasUncheckedReads)
      return read->answer(restored.error());
    afterCheck(read, [read] { read->answer(Errno(EIO)); });
  };
  awaitRestore(read->call, read->inode, read->request.transfer, std::move(next), offsetBytes);
}

void readReleased(const HandleReadPtr& read, bool dropsPages) {
  const auto plan = read->earlyReads().plan(*read->inode, read->range());
  if (!plan.arrived) return readAfterRestore(read, plan.missingOffsetBytes);
  auto done = [read, dropsPages](Status status) {
    if (status.errnoOrZero() == kFileIsReleased) return readAfterRestore(read, std::nullopt);
    if (!status) return read->answer(status.error());
    const iovec whole{read->request.buffer.data(), read->request.buffer.size()};
    deliverRead(*read, {&whole, 1}, dropsPages);
  };
  const auto& request = read->request;
  read->earlyReads().read(
      {read->inode, plan.arrived, request.offsetBytes, request.buffer, request.transfer},
      std::move(done));
}

void finishRead(const HandleReadPtr& read, const Result<ReadAhead::Parts>& parts, bool dropsPages) {
  if (parts.errnoOrZero() == kFileIsReleased) return readReleased(read, dropsPages);
  if (!parts) return read->answer(parts);
  if (!read->inode->hasUncheckedReads) return deliverRead(*read, *parts, dropsPages);
  // This may be the program's last read, and so the last chance to report wrong bytes.
  if (read->request.transfer) read->request.transfer->rewind();
  if (seemsReleased(*read->inode)) return readAfterRestore(read, std::nullopt);
  afterCheck(read, [read] { readOrRestore(read); });
}

// A handle that was opened for cached reads, and any mapping, goes on filling the page cache after
// another client has begun to write the file. That client then has the pages recalled after each
// write. If that cannot be arranged, the pages are dropped as soon as they have been read: the
// invalidation waits in the kernel for the reply to the read.
void readOrRestore(const HandleReadPtr& read) {
  if (read->hasFailed()) return read->answer(Errno(EIO));
  auto& client = read->call->client();
  auto start = [&client, read](Result<bool> mustDropPages) {
    if (!mustDropPages) return read->answer(mustDropPages.error());
    auto finish = [read, drop = *mustDropPages](const Result<ReadAhead::Parts>& parts) {
      finishRead(read, parts, drop);
    };
    const auto& request = read->request;
    const auto reader = readerOf(request);
    client.readAhead().read(read->inode, request.offsetBytes, request.buffer, reader,
                            std::move(finish), request.transfer, request.retain);
    if (reader == ReadAhead::Reader::kCached)
      client.openAhead().read(*read->inode, request.buffer.size());
  };
  auto prepare = [&client, read, start = std::move(start)]() mutable {
    if (!read->request.fillsPageCache) return start(false);
    client.files().reads().fill(read->inode, std::move(start));
  };
  auto& writes = read->inode->writes;
  if (writes.isIdle()) return prepare();
  writes.beforeRead(read->range(), read->request.fillsPageCache, makeWaiter(std::move(prepare)));
}

// If the file did not end where the upper cache believed, its pages there are stale.
void append(Client& client, const InodePtr& inode, const WriteRequest& request,
            Answer<size_t> answer) {
  auto appended = [&client, inode, expectedEnd = request.offsetBytes,
                   answer = std::move(answer)](Result<FileWrites::Appended> result) {
    if (!result) return answer(result.error());
    if (result->offsetBytes == expectedEnd) return answer(result->bytes);
    client.upperCache().invalidatePages(inode->id,
                                        [answer, bytes = result->bytes] { answer(bytes); });
  };
  client.files().writes().append(inode, request.data, request.mode.writer, std::move(appended),
                                 request.transfer);
}

Answer<size_t> afterSync(const CallPtr& call, const FileHandle& handle, Answer<size_t> answer) {
  return [call, handle, answer = std::move(answer)](Result<size_t> written) {
    if (!written) return answer(written);
    sync(call, handle, [answer, written](Status synced) {
      if (!synced) return answer(synced.error());
      answer(written);
    });
  };
}

// The range may cover blocks that the file already has.
void checkFreeSpace(Client& client, const InodePtr& inode, uint64_t bytes, Answer<Done> answer) {
  client.mds().statfs(0, [inode, bytes, answer = std::move(answer)](Result<FsStats> stats) {
    if (!stats) return answer(stats.error());
    MutexLock lock(inode->mutex);
    const uint64_t used = inode->present().usedBytes;
    lock.unlock();
    // The total is 0 until an OST has reported, for example just after a restart.
    if (stats->totalBytes != 0 && bytes > used && bytes - used > stats->availableBytes)
      return answer(Errno(ENOSPC));
    answer(Done{});
  });
}

// Like a write, fallocate clears the set-user-ID and set-group-ID bits. The kernel does not say
// here whether the caller has CAP_FSETID, so only root keeps them.
void clearPrivileges(const CallPtr& call, const InodePtr& inode, Answer<Done> answer) {
  MutexLock lock(inode->mutex);
  const bool privileged = (inode->attributes.mode & (S_ISUID | S_ISGID)) != 0;
  lock.unlock();
  const bool isRoot = call->identity().uid == 0 && !actsAsOtherUser(*call);
  if (isRoot || !privileged) return answer(Done{});
  setAttributesAndInvalidate(call, inode, {.inode = inode->id, .mask = kKillPrivileges},
                             std::move(answer));
}

// A size report clears the other privileges, but it names no caller.
bool writeClearsSetGroupId(CallContext& call, Inode& inode, const WriteMode& mode) {
  MutexLock lock(inode.mutex);
  if (!isSetGroupIdWithoutExecute(inode.attributes.mode)) return false;
  const uint32_t gid = inode.attributes.gid;
  lock.unlock();
  if (actsAsOtherUser(call)) {
    const auto key = call.client().key().get();
    return !key || !credentialsUnder(*key).isInGroup(gid);
  }
  const Identity& caller = call.identity();
  return mode.writer.killPrivileges &&
         !Credentials{caller.uid, caller.gid, caller.groups}.isInGroup(gid);
}

Answer<size_t> afterClearingPrivileges(Client& client, const InodePtr& inode, Identity caller,
                                       Answer<size_t> answer) {
  return [&client, inode, caller = std::move(caller),
          answer = std::move(answer)](Result<size_t> written) {
    if (!written) return answer(written);
    auto cleared = [&client, id = inode->id, answer, written](const Result<Inodes::Taken>& taken) {
      if (!taken) return answer(taken.error());
      client.upperCache().invalidateAttributes(id, [answer, written] { answer(written); });
    };
    client.files().changes().setAttributes(
        inode, caller, {.inode = inode->id, .mask = kKillPrivileges}, std::move(cleared));
  };
}

}  // namespace

std::function<void()> withdrawal(Client& client, const InodePtr& inode, const TransferPtr& transfer,
                                 Direction direction) {
  return [&files = client.files(), inode, weak = std::weak_ptr(transfer), direction] {
    const auto alive = weak.lock();
    if (!alive) return;
    if (direction == Direction::kRead) return files.reads().withdraw(inode, *alive);
    files.writes().withdraw(inode, *alive);
  };
}

void awaitRestore(const CallPtr& call, const InodePtr& inode, const TransferPtr& transfer,
                  Answer<Done> answer, std::optional<uint64_t> offsetBytes) {
  auto place = call->admitRestoreWait();
  if (!place) return answer(Errno(ENOBUFS));
  if (transfer) transfer->exchangePlace(std::exchange(place, nullptr));
  auto isUnwanted = [call, place = std::move(place), unwanted = unwantedOf(transfer)] {
    return mayHaveChanged(unwanted) || call->hasGivenUp();
  };
  call->client().files().restores().wait(inode, std::move(isUnwanted), std::move(answer),
                                         offsetBytes);
}

void read(const CallPtr& call, const FileHandle& handle, ReadRequest request,
          Answer<ReadAhead::Parts> answer) {
  auto& client = call->client();
  const auto inode = handle.inode;
  call->onGiveUp(withdrawal(client, inode, request.transfer, Direction::kRead));
  client.heat().read(*inode, {request.offsetBytes, request.buffer.size()}, request.flags);
  readOrRestore(std::make_shared<const HandleRead>(
      HandleRead{call, inode, handle.failedChecksAtOpen, std::move(request), std::move(answer)}));
}

Result<WriteMode> chooseWriteMode(const CallContext& call, const FileHandle& handle,
                                  WriteSource source, size_t bytes) {
  if (!handle.writing) return Errno(EBADF);
  const bool appends = (source.flags & O_APPEND) != 0 && !source.fromMapping;
  // Otherwise fcntl(2) or a mapping would get around the append-only flag.
  if (handle.appendOnly && !appends) return Errno(EPERM);
  const bool durable =
      (source.flags & (O_SYNC | O_DSYNC)) != 0 || (flagsOf(*handle.inode) & FS_SYNC_FL) != 0;
  const bool writeThrough = durable || source.fromMapping || (source.flags & O_DIRECT) != 0;
  const bool isBehind = call.client().mds().writesBehind();
  const bool gathers = call.client().writesBack() && bytes <= WriteBack::kWriteBytesMax;
  const bool isExempt = call.identity().uid == 0 && !call.client().hasRootQuota();
  return WriteMode{
      .writer = {.killPrivileges = source.clearsPrivileges,
                 .ignoresQuotas = source.fromMapping || isExempt,
                 .mayBeHeldBack = (isBehind || gathers) && !writeThrough,
                 .holding = isBehind ? WriteBack::Mode::kBehind : WriteBack::Mode::kGather},
      .appends = appends,
      .durable = durable,
      .fromMapping = source.fromMapping};
}

void write(const CallPtr& call, const FileHandle& handle, const WriteRequest& request,
           Answer<size_t> answer) {
  auto& client = call->client();
  const auto inode = handle.inode;
  if (request.mode.fromMapping)
    return client.mappedWrites().write(inode, request.offsetBytes, request.data, std::move(answer));
  if (handle.users) handle.users->noteWriter(call->processId());
  if (request.mode.durable) answer = afterSync(call, handle, std::move(answer));
  if (writeClearsSetGroupId(*call, *inode, request.mode))
    answer = afterClearingPrivileges(client, inode, call->identity(), std::move(answer));
  const FileRange range{request.offsetBytes, request.data.size()};
  auto pending = std::make_shared<std::optional<PendingWrite>>();
  auto send = [&client, inode, pending, write = request,
               answer = std::move(answer)](Status restored) mutable {
    if (!restored) {
      (*pending)->end(false);
      return answer(restored.error());
    }
    write.mode.writer.onStored = [pending](Result<size_t> written) {
      (*pending)->end(written.ok());
    };
    if (write.mode.appends) return append(client, inode, write, std::move(answer));
    client.files().writes().write(inode, write.offsetBytes, write.data, write.mode.writer,
                                  std::move(answer), write.transfer);
  };
  // The write is pending while it waits, so that no read of its range overtakes it.
  const auto start = makeWaiter(
      [call, inode, range, transfer = request.transfer, send = std::move(send)]() mutable {
        if (range.lengthBytes == 0 || !seemsReleased(*inode)) return send(Done{});
        awaitRestore(call, inode, transfer, std::move(send));
      });
  pending->emplace(inode, range, request.shields, start);
  call->onGiveUp(
      [inode, range, withdraw = withdrawal(client, inode, request.transfer, Direction::kWrite)] {
        inode->writes.unshield(range);
        withdraw();
      });
}

void allocate(const CallPtr& call, const InodePtr& inode, int mode, FileRange range,
              Answer<Done> answer) {
  if (!mayAllocate(flagsOf(*inode), mode)) return answer(Errno(EPERM));
  const bool keepsSize = (mode & FALLOC_FL_KEEP_SIZE) != 0;
  const int kind = mode & ~FALLOC_FL_KEEP_SIZE;
  const bool zeroes = kind == FALLOC_FL_ZERO_RANGE || (kind == FALLOC_FL_PUNCH_HOLE && keepsSize);
  if (kind != 0 && !zeroes) return answer(Errno(EOPNOTSUPP));
  answer = [=](Status done) {
    if (done.errnoOrZero() != kFileIsReleased) return answer(done);
    repeatAfterRestore(call, inode, nullptr, answer,
                       [=] { allocate(call, inode, mode, range, answer); });
  };
  auto apply = [=, &files = call->client().files()](Status cleared) {
    if (!cleared) return answer(cleared);
    if (!zeroes) return files.changes().extend(inode, keepsSize ? 0 : range.endBytes(), answer);
    auto record =
        shareRecord(inode->records, ChangeRecord{inode->id, ChangeRecord::Stage::kInFlight});
    files.changes().punch(inode, range, !keepsSize,
                          [record, answer](Status punched) { answer(punched); });
  };
  if (zeroes) return clearPrivileges(call, inode, apply);
  checkFreeSpace(call->client(), inode, range.lengthBytes, [=](Status fits) {
    if (!fits) return answer(fits);
    announceSize(call, inode, range.endBytes(), [=] { clearPrivileges(call, inode, apply); });
  });
}

void seek(const CallPtr& call, const InodePtr& inode, uint64_t offsetBytes, Sought sought,
          Answer<uint64_t> answer) {
  auto& client = call->client();
  auto search = [&client, inode, offsetBytes, sought, answer = std::move(answer)] {
    inode->writes.afterWriteBacks(PendingWrites::Stage::kStored, [=, &client] {
      client.files().reads().seek(inode, offsetBytes, sought, answer);
    });
  };
  MutexLock lock(inode->mutex);
  const bool hasWriters = inode->open.hasWriters() && inode->open.isMappable();
  lock.unlock();
  // Dirty pages of a shared mapping may cover what is still a hole on the OSTs.
  if (hasWriters) return client.upperCache().invalidatePages(inode->id, std::move(search));
  search();
}

}  // namespace trainfs::client::ops
