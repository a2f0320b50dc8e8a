#include "client/ops/open_file.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/stat.h>

#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "base/task.h"
#include "client/cache/handle_view.h"
#include "client/cache/loss_view.h"
#include "client/cache/open_view.h"
#include "client/cache/read_view.h"
#include "client/file/file_flags.h"
#include "client/heat/read_heat.h"
#include "client/ops/attribute_ops.h"
#include "client/ops/loss_checks.h"
#include "client/ops/mutation.h"
#include "striping/layout.h"

namespace trainfs::client::ops {

namespace {

// How often a create is repeated when other clients keep creating and removing the same name.
constexpr int kCreatesMax = 16;

bool isWriting(int flags) {
  return (flags & O_ACCMODE) != O_RDONLY;
}

// Recalls and announcements of growth must find a handle counted while it is still being opened.
FileHandle countUse(const InodePtr& inode, int flags) {
  FileHandle handle{.inode = inode,
                    .writing = isWriting(flags),
                    .mappable = (flags & O_ACCMODE) != O_WRONLY,
                    .executing = (flags & kOpenToExecute) != 0};
  HandleView(*inode).addUse(handle.mappable, handle.executing);
  return handle;
}

void uncountUse(const FileHandle& handle) {
  HandleView(*handle.inode).dropUse(handle.mappable, handle.executing);
}

// For an inode that FileHandles has opened.
FileHandle finishHandle(const CallContext& call, FileHandle handle) {
  if (handle.writing) handle.users = std::make_shared<HandleUsers>(call.processId());
  auto start = HandleView(*handle.inode).beginHandle();
  handle.losses = std::move(start.mark);
  handle.lossesAtOpen = start.losses;
  handle.failedChecksAtOpen = start.failedChecks;
  handle.appendOnly = handle.writing && (start.flags & FS_APPEND_FL) != 0;
  return handle;
}

// A reader of one file with data on the MDT is likely to read others in the same directory.
void hintDataOnMdt(Client& client, Inode& inode) {
  const InodeId directory = ReadView(inode).parentIfDataIsOnMdt();
  if (directory != kNoInode) client.namesAhead().openedOnMdt(directory);
}

// ---- open ----

// The Task continues while FileHandles still has its access to the inode.
auto openInode(Client& client, const InodePtr& inode, bool writing) {
  return awaitInsideCallback<Status>([&client, &inode, writing](auto done) {
    client.files().handles().open(inode, writing, std::move(done));
  });
}

Task<> runOpen(CallPtr call, InodeId id, int flags, Answer<FileHandle> answer) {
  auto& client = call->client();
  FileHandle handle = countUse(client.inodes().obtain(id), flags);
  if (handle.writing) {
    // An abandoned mutation may still unlink the file. A writer must then fail, and look it up
    // again.
    co_await awaitCallback([&](auto done) {
      using enum Subject::Part;
      client.abandonedChanges().after({{kAttributes, id}, {kData, id}}, std::move(done));
    });
  }

  Status status = Errno(EINTR);
  if (!call->hasGivenUp()) status = co_await openInode(client, handle.inode, handle.writing);
  if (status && handle.writing && !mayOpenToWrite(flagsOf(*handle.inode), flags)) {
    client.files().handles().close(handle.inode, handle.writing);
    status = Errno(protectionError(flagsOf(*handle.inode)));
  }
  if (!status) {
    uncountUse(handle);
    co_return answer(status.error());
  }

  if (!handle.writing) hintDataOnMdt(client, *handle.inode);
  client.heat().opened(id, flags);
  // A mapping would write unverified pages back. There are no new ones while it is open.
  if (handle.writing && handle.inode->hasUncheckedReads)
    co_await awaitCallback(
        [&](auto done) { client.upperCache().invalidatePages(id, std::move(done)); });
  answer(finishHandle(*call, std::move(handle)));
}

// ---- close ----

// The error stays for the handle's fsync, and for the close of each role until one has seen it.
Status takeCloseError(const CallContext& call, const FileHandle& handle, HandleUsers::Role role) {
  Inode& inode = *handle.inode;
  uint64_t& told = handle.users->toldTo(role);
  const Status status = LossView(inode).since(handle.losses, told);
  if (status || !call.seesResult()) return status;
  LossView(inode).noteTold(role != HandleUsers::Role::kUnknown ? &told : nullptr);
  return status;
}

// The losses that the handle has not reported, apart from the first `ignored` of its inode.
Status unreportedLosses(const FileHandle& handle, uint64_t ignored = 0) {
  Inode& inode = *handle.inode;
  return LossView(inode).since(handle.losses, ignored);
}

Task<Status> flushForWriter(const CallContext& call, const FileHandle& handle,
                            HandleUsers::Role role) {
  auto& client = call.client();
  const Status flushed =
      co_await awaitInsideCallback<Status>([&client, inode = handle.inode](auto done) {
        client.files().syncs().flush(inode, true, nullptr, std::move(done));
      });
  // A writer may ignore the result of its close, and tell another node to publish the file.
  if (!client.inodes().lossLedger().isEmpty() && !unreportedLosses(handle))
    co_await awaitCallback(
        [&](auto done) { client.lostChanges().announce(handle.inode->id, std::move(done)); });
  const Status whole = takeCloseError(call, handle, role);
  co_return whole ? flushed : whole;
}

// The process may have stored into a mapping of the file, so this waits briefly for those pages. A
// reader may have lost a lock.
Task<Status> flushForNonWriter(Client& client, const FileHandle& handle) {
  const Status status =
      handle.writing ? Status(Done{}) : unreportedLosses(handle, handle.lossesAtOpen);
  if (handle.inode->writes.isIdle()) co_return status;
  co_await awaitCallback([&client, inode = handle.inode](const auto& done) {
    client.alarms().after(MappedWrites::kReplyWithin, done);
    inode->writes.afterWriteBacks(PendingWrites::Stage::kVisible, done);
  });
  co_return status;
}

// It copies the handle, which can be closed once the caller has given up.
Task<> runFlush(CallPtr call, FileHandle handle, uint64_t lockOwner, Answer<Done> answer) {
  auto& client = call->client();
  const auto role =
      handle.writing ? handle.users->roleOf(call->processId()) : HandleUsers::Role::kBystander;
  auto flushing = role == HandleUsers::Role::kBystander ? flushForNonWriter(client, handle)
                                                        : flushForWriter(*call, handle, role);
  const Status flushed = co_await flushing;
  // The locks go last, so that their next holder sees what was written under them.
  client.locks().closed(handle.inode->id, lockOwner,
                        [answer = std::move(answer), flushed] { answer(flushed); });
}

// ---- create ----

// The MDS has created the file and recorded it as open. The inode already has the new handle.
CreatedFile finishCreate(const CallContext& call, const InodePtr& inode, const CreateOp& op,
                         int flags, const Outcome& outcome, Instant askedAt) {
  auto& client = call.client();
  auto taken = client.inodes().takeChange(*inode, *outcome.node, askedAt);
  OpenView(*inode).noteCreated(op, outcome, client.files().reports().rooms());
  return {finishHandle(call, countUse(inode, flags)), {inode, taken, {op.parent, op.name}}};
}

// The kernel's permission check for the owner of a file. The check for other users would also need
// their groups, the ACLs and the sticky bit of the directory.
bool mayOpenAsOwner(const Identity& caller, const Attributes& file, int flags) {
  const bool reading = (flags & O_ACCMODE) != O_WRONLY;
  const bool writing = isWriting(flags) || (flags & O_TRUNC) != 0;
  const uint32_t wanted = (reading ? S_IRUSR : 0) | (writing ? S_IWUSR : 0);
  return S_ISREG(file.mode) && file.uid == caller.uid && (file.mode & wanted) == wanted &&
         (!writing || mayOpenToWrite(file.flags, flags));
}

// Completes a create with a file that another client has created, and that FileHandles has opened.
Task<Result<CreatedFile>> adoptExisting(const CallPtr& call, const InodePtr& inode, int flags) {
  const auto taken =
      co_await awaitInsideCallback<Result<Inodes::Taken>>([call, inode, flags](auto done) {
        if ((flags & O_TRUNC) == 0)
          call->client().files().attributes().get(inode, std::move(done));
        else
          setAttributes(call, inode, {.inode = inode->id, .mask = kSetSize | kKillPrivileges},
                        std::move(done));
      });
  if (!taken) {
    call->client().files().handles().close(inode, isWriting(flags));
    co_return taken.error();
  }
  co_return CreatedFile{finishHandle(*call, countUse(inode, flags)), {inode, *taken, {}}};
}

// The caller will not repeat its call after ESTALE. If it owns the file, it gets the file here.
// Nothing: the file is gone again.
Task<std::optional<Result<CreatedFile>>> openOnLastAttempt(const CallPtr& call, const CreateOp& op,
                                                           int flags) {
  auto& client = call->client();
  const auto found = co_await awaitCallback<Result<LookedUp>>(
      [&](auto done) { client.mds().lookup(op.parent, op.name, std::move(done)); });
  if (!found) co_return found.error();
  if (!found->node) co_return std::nullopt;
  if (!mayOpenAsOwner(call->identity(), found->node->attributes, flags)) co_return Errno(ESTALE);

  const auto inode = client.inodes().obtain(found->node->attributes.inode);
  client.inodes().setParent(*inode, op.parent);
  const Status opened = co_await openInode(client, inode, isWriting(flags));
  if (isGone(opened.errnoOrZero())) co_return std::nullopt;
  if (!opened) co_return opened.error();
  co_return co_await adoptExisting(call, inode, flags);
}

// The MDS always creates exclusively.
Task<> runCreate(CallPtr call, CreateOp op, int flags, Answer<CreatedFile> answer) {
  auto& client = call->client();
  for (int retriesLeft = kCreatesMax;; --retriesLeft) {
    {
      const Instant askedAt = client.inodes().now();
      Mutation mutation(call);
      const auto outcome = co_await mutation.create(op);
      if (outcome) {
        const auto inode = client.inodes().obtain(outcome->node->attributes.inode);
        // The file exists, so the create succeeds. If the write mark is lost, close or fsync fails.
        (void)co_await client.files().handles().adoptCreated(inode, isWriting(flags), askedAt);
        co_return answer(finishCreate(*call, inode, op, flags, *outcome, askedAt));
      }
      if (outcome.error() != Errno(EEXIST) || (flags & O_EXCL) != 0)
        co_return answer(outcome.error());
      if (retriesLeft == 0 || !call->isLastAttempt()) co_return answer(Errno(ESTALE));
    }
    auto existing = co_await openOnLastAttempt(call, op, flags);
    if (existing) co_return answer(*std::move(existing));
  }
}

Task<> runCreateUnnamed(CallPtr call, CreateOp op, int flags, Answer<CreatedFile> answer) {
  Mutation mutation(call);
  const auto outcome = co_await mutation.create(op);
  if (!outcome) co_return answer(outcome.error());
  auto& inodes = call->client().inodes();
  const auto inode = inodes.obtain(outcome->node->attributes.inode);
  inodes.addHandle(inode, true);  // no other process can have found it
  answer(finishCreate(*call, inode, op, flags, *outcome, 0));
}

}  // namespace

void open(const CallPtr& call, InodeId id, int flags, Answer<FileHandle> answer) {
  spawn(runOpen(call, id, flags, std::move(answer)));
}

FileHandle openImplicitly(Client& client, InodeId id, int flags) {
  auto handle = countUse(client.inodes().obtain(id), O_RDONLY);
  client.inodes().addHandle(handle.inode, false);
  handle.losses = LossView(*handle.inode).newMark();
  handle.isImplicit = true;
  hintDataOnMdt(client, *handle.inode);
  client.heat().opened(id, flags);
  return handle;
}

FileHandle inheritHandle(Client& client, InodeId id, int flags, uint64_t lossMark) {
  auto handle = countUse(client.inodes().obtain(id), flags);
  client.inodes().addHandle(handle.inode, handle.writing);
  LossView(*handle.inode).inheritMark(handle.losses, lossMark);
  handle.lossesAtOpen = *handle.losses;  // no other thread has the mark yet
  if (handle.writing) handle.users = std::make_shared<HandleUsers>(0);
  return handle;
}

void create(const CallPtr& call, InodeId parent, std::string name, uint32_t mode, int flags,
            Answer<CreatedFile> answer) {
  CreateOp op{.parent = parent,
              .name = std::move(name),
              .mode = (mode & ALLPERMS) | S_IFREG,
              .opening = isWriting(flags) ? Opening::kWriting : Opening::kReading};
  if (isWriting(flags)) call->client().files().writeBack().prepare(parent.birthMdt());
  spawn(runCreate(call, std::move(op), flags, std::move(answer)));
}

void createUnnamed(const CallPtr& call, InodeId parent, uint32_t mode, int flags,
                   Answer<CreatedFile> answer) {
  CreateOp op{.parent = parent,
              .mode = (mode & ALLPERMS) | S_IFREG,
              .opening = Opening::kWriting,
              .unnamed = true,
              .linkable = (flags & O_EXCL) == 0};
  spawn(runCreateUnnamed(call, std::move(op), flags, std::move(answer)));
}

void flush(const CallPtr& call, const FileHandle& handle, uint64_t lockOwner, Answer<Done> answer) {
  spawn(runFlush(call, handle, lockOwner, std::move(answer)));
}

void sync(const CallPtr& call, const FileHandle& handle, Answer<Done> answer) {
  auto check = [call, inode = handle.inode, mark = handle.losses, answer = std::move(answer)](
                   Status synced) { checkSync(call, inode, mark, synced, answer); };
  call->client().files().syncs().sync(handle.inode, nullptr, std::move(check));
}

void close(Client& client, const FileHandle& handle) {
  const InodeId id = handle.inode->id;
  client.locks().ended(id, &handle);
  uncountUse(handle);
  client.files().handles().close(handle.inode, handle.writing);
  if (client.inodes().isOpen(id)) return;
  client.readAhead().drop(id);
  client.heat().closed(id);
}

}  // namespace trainfs::client::ops
