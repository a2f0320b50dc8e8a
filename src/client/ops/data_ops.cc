#include "client/ops/data_ops.h"

#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <sys/stat.h>

#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "client/cache/attribute_view.h"
#include "client/cache/handle_view.h"
#include "client/file/file_flags.h"
#include "client/heat/read_heat.h"
#include "client/ops/attribute_ops.h"
#include "client/ops/key_access.h"
#include "client/ops/snapshot_ops.h"
#include "protocol/permissions.h"

namespace trainfs::client::ops {

namespace {

// Ends a write's entry in PendingWrites, also if the write is withdrawn or never sent.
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

auto readThroughCaches(Client& client, const InodePtr& inode, const ReadRequest& request) {
  return awaitInsideCallback<Result<ReadAhead::Parts>>(
      [&client, inode = inode, request = request](auto done) {
        const auto reader = readerOf(request);
        client.readAhead().read(inode, request.offsetBytes, request.buffer, reader, std::move(done),
                                request.transfer, request.retain);
        if (reader == ReadAhead::Reader::kCached)
          client.openAhead().read(*inode, request.buffer.size());
      });
}

// Ends a moment later, or when the running check of the file's early reads has ended.
Task<Status> awaitCheck(CallContext& call, Inode& inode) {
  static constexpr std::chrono::milliseconds kInterval{5};
  auto& client = call.client();
  do {
    co_await awaitCallback(
        [&client](auto done) { client.alarms().after(kInterval, std::move(done)); });
    if (call.hasGivenUp()) co_return Errno(EINTR);
  } while (client.files().earlyReads().isChecking(inode));
  co_return Done{};
}

// An error waits for a running check, so that a program that opens the file again has a good
// handle.
Task<Status> restoreForRead(const CallPtr& call, const InodePtr& inode, const TransferPtr& transfer,
                            std::optional<uint64_t> offsetBytes) {
  const Status restored = co_await awaitRestore(call, inode, transfer, offsetBytes);
  if (restored.errnoOrZero() != EIO || !inode->hasUncheckedReads) co_return restored;
  const Status checked = co_await awaitCheck(*call, *inode);
  co_return checked ? restored : checked;
}

// Reads what has arrived of a released file. Null: it had to wait, and the read must begin again.
Task<std::optional<Result<ReadAhead::Parts>>> readReleased(const CallPtr& call,
                                                           const InodePtr& inode,
                                                           const ReadRequest& request) {
  auto& earlyReads = call->client().files().earlyReads();
  // The later check takes its checksum from the buffer, which a program could change. A snapshot
  // mount could not take unverified bytes back.
  const bool waitsForCheck =
      (request.transfer && request.transfer->isShared()) || call->client().snapshot() != nullptr;
  const FileRange range{request.offsetBytes, request.buffer.size()};
  const auto plan = waitsForCheck ? EarlyReadPlan{} : earlyReads.plan(*inode, range);
  std::optional<uint64_t> missing = plan.missingOffsetBytes;
  if (plan.arrived) {
    const auto parts = co_await awaitInsideCallback<Result<ReadAhead::Parts>>([&](auto done) {
      const iovec whole{request.buffer.data(), request.buffer.size()};
      earlyReads.read({inode, plan.arrived, request.offsetBytes, request.buffer, request.transfer},
                      [whole, done](Status status) {
                        if (!status) return done(status.error());
                        done(ReadAhead::Parts(&whole, 1));
                      });
    });
    if (parts.errnoOrZero() != kFileIsReleased) co_return parts;
    missing.reset();
  }
  const Status restored = co_await restoreForRead(call, inode, request.transfer, missing);
  if (!restored) co_return restored.error();
  co_return std::nullopt;
}

// Any read may be the program's last, and so the last chance to report wrong bytes of early reads.
Task<Status> settleEarlyReads(const CallPtr& call, const InodePtr& inode,
                              const TransferPtr& transfer) {
  if (transfer) transfer->rewind();
  if (seemsReleased(*inode)) co_return co_await restoreForRead(call, inode, transfer, std::nullopt);
  co_return co_await awaitCheck(*call, *inode);
}

auto invalidateUpperPages(Client& client, InodeId id) {
  return awaitCallback(
      [&client, id](auto done) { client.upperCache().invalidatePages(id, std::move(done)); });
}

// These two take the request's transfer, so that its slot is free during later waits. The reply to
// a buffered write leaves inside the callback, before the data is sent.
auto writeAtOffset(Client& client, const InodePtr& inode, WriteRequest& request) {
  return awaitInsideCallback<Result<size_t>>([&](auto done) {
    client.files().writes().write(inode, request.offsetBytes, request.data, request.mode.writer,
                                  std::move(done), std::move(request.transfer));
  });
}

Task<Result<size_t>> append(Client& client, const InodePtr& inode, WriteRequest& request) {
  const auto appended = co_await awaitInsideCallback<Result<FileWrites::Appended>>([&](auto done) {
    client.files().writes().append(inode, request.data, request.mode.writer, std::move(done),
                                   std::move(request.transfer));
  });
  if (!appended) co_return appended.error();
  // If the file did not end where the upper cache believed, its pages there are stale.
  if (appended->offsetBytes != request.offsetBytes)
    co_await invalidateUpperPages(client, inode->id);
  co_return appended->bytes;
}

// The range may cover blocks that the file already has.
Task<Status> checkFreeSpace(Client& client, Inode& inode, uint64_t bytes) {
  const auto stats = co_await awaitCallback<Result<FsStats>>(
      [&client](auto done) { client.mds().statfs(0, std::move(done)); });
  if (!stats) co_return stats.error();
  const uint64_t used = AttributeView(inode).present().usedBytes;
  // The total is 0 until an OST has reported, for example just after a restart.
  if (stats->totalBytes != 0 && bytes > used && bytes - used > stats->availableBytes)
    co_return Errno(ENOSPC);
  co_return Done{};
}

// Like a write, fallocate clears the set-user-ID and set-group-ID bits. The kernel does not say
// here whether the caller has CAP_FSETID, so only root keeps them.
Task<Status> clearPrivileges(const CallPtr& call, const InodePtr& inode) {
  if ((AttributeView(*inode).lastKnown().mode & (S_ISUID | S_ISGID)) == 0) co_return Done{};
  if (call->identity().uid == 0 && !actsAsOtherUser(*call)) co_return Done{};
  co_return co_await awaitCallback<Status>([call, inode](auto done) {
    setAttributesAndInvalidate(call, inode, {.inode = inode->id, .mask = kKillPrivileges},
                               std::move(done));
  });
}

// The caller continues while the change still has its access to the inode.
Task<Status> allocateOnce(const CallPtr& call, const InodePtr& inode, int mode, FileRange range,
                          Recorded<ChangeRecord>& record) {
  if (!mayAllocate(flagsOf(*inode), mode)) co_return Errno(EPERM);
  const bool keepsSize = (mode & FALLOC_FL_KEEP_SIZE) != 0;
  const int kind = mode & ~FALLOC_FL_KEEP_SIZE;
  const bool zeroes = kind == FALLOC_FL_ZERO_RANGE || (kind == FALLOC_FL_PUNCH_HOLE && keepsSize);
  if (kind != 0 && !zeroes) co_return Errno(EOPNOTSUPP);
  if (!zeroes) {
    const Status fits = co_await checkFreeSpace(call->client(), *inode, range.lengthBytes);
    if (!fits) co_return fits;
    co_await awaitCallback(
        [=](auto done) { announceSize(call, inode, range.endBytes(), std::move(done)); });
  }
  if (const Status cleared = co_await clearPrivileges(call, inode); !cleared) co_return cleared;
  if (zeroes) record = {inode->records, {inode->id, ChangeRecord::Stage::kInFlight}};
  co_return co_await awaitInsideCallback<Status>([&](auto done) {
    auto& changes = call->client().files().changes();
    if (zeroes) return changes.punch(inode, range, !keepsSize, std::move(done));
    changes.extend(inode, keepsSize ? 0 : range.endBytes(), std::move(done));
  });
}

Task<> serveAllocate(CallPtr call, InodePtr inode, int mode, FileRange range, Answer<Done> answer) {
  for (;;) {
    {
      Recorded<ChangeRecord> record;
      const Status status = co_await allocateOnce(call, inode, mode, range, record);
      if (status.errnoOrZero() != kFileIsReleased) co_return answer(status);
    }
    if (const Status restored = co_await awaitRestore(call, inode); !restored)
      co_return answer(restored);
  }
}

// Dirty pages of a shared mapping may cover what is still a hole on the OSTs.
Task<> seekAfterWriteBacks(Client& client, InodePtr inode, uint64_t offsetBytes, Sought sought,
                           Answer<uint64_t> answer) {
  if (HandleView(*inode).mayHaveDirtyPages()) co_await invalidateUpperPages(client, inode->id);
  co_await inode->writes.afterWriteBacks(PendingWrites::Stage::kStored);
  client.files().reads().seek(inode, offsetBytes, sought, std::move(answer));
}

// A size report clears the other privileges, but it names no caller.
bool writeClearsSetGroupId(CallContext& call, Inode& inode, const WriteMode& mode) {
  const Attributes attributes = AttributeView(inode).lastKnown();
  if (!isSetGroupIdWithoutExecute(attributes.mode)) return false;
  const uint32_t gid = attributes.gid;
  if (actsAsOtherUser(call)) {
    const auto key = call.client().key().get();
    return !key || !credentialsUnder(*key).isInGroup(gid);
  }
  const Identity& caller = call.identity();
  return mode.writer.killPrivileges &&
         !Credentials{caller.uid, caller.gid, caller.groups}.isInGroup(gid);
}

Task<Status> clearSetGroupId(CallContext& call, const InodePtr& inode) {
  auto& client = call.client();
  const auto taken = co_await awaitCallback<Result<Inodes::Taken>>([&](auto done) {
    client.files().changes().setAttributes(
        inode, call.identity(), {.inode = inode->id, .mask = kKillPrivileges}, std::move(done));
  });
  if (!taken) co_return taken.error();
  co_await awaitCallback([&client, id = inode->id](auto done) {
    client.upperCache().invalidateAttributes(id, std::move(done));
  });
  co_return Done{};
}

// Enters the write in `pending`, and waits for earlier write-backs of its range.
auto beginWrite(CallContext& call, const InodePtr& inode, const WriteRequest& request,
                std::optional<PendingWrite>& pending) {
  return untilReleased([&](const Waiter& start) {
    const FileRange range{request.offsetBytes, request.data.size()};
    pending.emplace(inode, range, request.shields, start);
    auto withdraw = withdrawal(call.client(), inode, request.transfer, Direction::kWrite);
    call.onGiveUp([inode, range, withdraw = std::move(withdraw)] {
      inode->writes.unshield(range);
      withdraw();
    });
  });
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

Task<Status> awaitRestore(CallPtr call, InodePtr inode, TransferPtr transfer,
                          std::optional<uint64_t> offsetBytes) {
  auto place = call->admitRestoreWait();
  if (!place) co_return Errno(ENOBUFS);
  if (transfer) transfer->exchangePlace(std::exchange(place, nullptr));
  auto isUnwanted = [call, place = std::move(place), unwanted = unwantedOf(transfer)] {
    return mayHaveChanged(unwanted) || call->hasGivenUp();
  };
  co_return co_await awaitCallback<Status>([&, inode](auto done) {
    call->client().files().restores().wait(inode, std::move(isUnwanted), std::move(done),
                                           offsetBytes);
  });
}

Task<Result<ReadAhead::Parts>> read(CallPtr call, const FileHandle& handle, ReadRequest request) {
  if (call->client().snapshot() != nullptr)
    return readInSnapshot(std::move(call), handle, std::move(request));
  return readUnconfirmed(std::move(call), handle, std::move(request));
}

// A handle that was opened for cached reads, and any mapping, goes on filling the page cache after
// another client has begun to write the file. That client then has the pages recalled after each
// write. If that cannot be arranged, the pages are dropped as soon as they have been read: the
// invalidation waits in the kernel for the reply to the read.
Task<Result<ReadAhead::Parts>> readUnconfirmed(CallPtr call, const FileHandle& handle,
                                               ReadRequest request) {
  auto& client = call->client();
  const InodePtr inode = handle.inode;
  const uint32_t failedChecksAtOpen = handle.failedChecksAtOpen;
  const FileRange range{request.offsetBytes, request.buffer.size()};
  call->onGiveUp(withdrawal(client, inode, request.transfer, Direction::kRead));
  client.heat().read(*inode, range, request.flags);
  for (;;) {
    if (inode->failedChecks != failedChecksAtOpen) co_return Errno(EIO);
    co_await inode->writes.beforeRead(range, request.fillsPageCache);
    Result<bool> mustDropPages = false;
    if (request.fillsPageCache && !client.files().context().isAlone(inode))
      mustDropPages = co_await client.files().reads().fill(inode);
    if (!mustDropPages) co_return mustDropPages.error();

    auto parts = co_await readThroughCaches(client, inode, request);
    if (parts.errnoOrZero() == kFileIsReleased) {
      const auto early = co_await readReleased(call, inode, request);
      if (!early) continue;
      parts = *early;
    } else if (parts && inode->hasUncheckedReads) {
      const Status settled = co_await settleEarlyReads(call, inode, request.transfer);
      if (!settled) co_return settled.error();
      continue;
    }
    if (!parts) co_return parts;

    if (inode->failedChecks != failedChecksAtOpen) co_return Errno(EIO);
    if (*mustDropPages) client.upperCache().invalidatePagesLater(inode->id);
    client.accessTimes().read(inode, request.flags);
    co_return parts;
  }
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
                 .syncFollows = durable,
                 .holding = isBehind ? WriteBack::Mode::kBehind : WriteBack::Mode::kGather},
      .appends = appends,
      .durable = durable,
      .fromMapping = source.fromMapping};
}

Task<Result<size_t>> write(CallPtr call, const FileHandle& handle, WriteRequest request) {
  auto& client = call->client();
  const InodePtr inode = handle.inode;
  if (request.mode.fromMapping) {
    co_return co_await awaitInsideCallback<Result<size_t>>([&, inode](auto done) {
      client.mappedWrites().write(inode, request.offsetBytes, request.data, std::move(done));
    });
  }
  if (handle.users) handle.users->noteWriter(call->processId());
  const auto toSync = request.mode.durable ? std::optional(handle) : std::nullopt;
  const bool clearsSetGroupId = writeClearsSetGroupId(*call, *inode, request.mode);

  // The write is pending while it waits, so that no read of its range overtakes it.
  std::optional<PendingWrite> pending;
  co_await beginWrite(*call, inode, request, pending);
  if (!request.data.empty() && seemsReleased(*inode)) {
    const Status restored = co_await awaitRestore(call, inode, request.transfer);
    if (!restored) co_return restored.error();
  }
  request.mode.writer.onStored = [&pending](Result<size_t> stored) { pending->end(stored.ok()); };
  Result<size_t> written = size_t{0};
  if (request.mode.appends)
    written = co_await append(client, inode, request);
  else
    written = co_await writeAtOffset(client, inode, request);
  if (!written) co_return written;

  if (clearsSetGroupId) {
    const Status cleared = co_await clearSetGroupId(*call, inode);
    if (!cleared) co_return cleared.error();
  }
  if (toSync) {
    const Status synced = co_await awaitCallback<Status>(
        [call, toSync](auto done) { sync(call, *toSync, std::move(done)); });
    if (!synced) co_return synced.error();
  }
  co_return written;
}

void allocate(const CallPtr& call, const InodePtr& inode, int mode, FileRange range,
              Answer<Done> answer) {
  spawn(serveAllocate(call, inode, mode, range, std::move(answer)));
}

void seek(const CallPtr& call, const InodePtr& inode, uint64_t offsetBytes, Sought sought,
          Answer<uint64_t> answer) {
  spawn(seekAfterWriteBacks(call->client(), inode, offsetBytes, sought,
                            whileWhole(call->client(), std::move(answer))));
}

}  // namespace trainfs::client::ops
