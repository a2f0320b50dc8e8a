#include "client/ops/open_file.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/stat.h>

#include <memory>
#include <mutex>
#include <utility>

#include "client/file/file_flags.h"
#include "client/file/only_once.h"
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
  const MutexLock lock(inode->mutex);
  inode->open.addUse(handle.mappable, handle.executing);
  return handle;
}

void uncountUse(const FileHandle& handle) {
  const MutexLock lock(handle.inode->mutex);
  handle.inode->open.dropUse(handle.mappable, handle.executing);
}

// For an inode that FileHandles has opened.
FileHandle finishHandle(const CallContext& call, FileHandle handle) {
  if (handle.writing) handle.users = std::make_shared<HandleUsers>(call.processId());
  auto& inode = *handle.inode;
  const MutexLock lock(inode.mutex);
  handle.losses = inode.losses.newMark();
  handle.lossesAtOpen = inode.losses.count();
  handle.failedChecksAtOpen = inode.failedChecks;
  if (inode.open.handles() == 1) inode.failedCheck = {};
  handle.appendOnly = handle.writing && (inode.attributes.flags & FS_APPEND_FL) != 0;
  return handle;
}

// A reader of one file with data on the MDT is likely to read others in the same directory.
void hintDataOnMdt(Client& client, Inode& inode) {
  InodeId directory;
  {
    const MutexLock lock(inode.mutex);
    if (!inode.data && inode.layout && !inode.isReleased() &&
        striping::bytesOnMdt(*inode.layout, {0, 1}) != 0)
      directory = inode.parent;
  }
  if (directory != kNoInode) client.namesAhead().openedOnMdt(directory);
}

// ---- close ----

// The error stays for the handle's fsync, and for the close of each role until one has seen it.
Status takeCloseError(const CallContext& call, const FileHandle& handle, HandleUsers::Role role) {
  Inode& inode = *handle.inode;
  uint64_t& told = handle.users->toldTo(role);
  MutexLock lock(inode.mutex);
  const Status status = inode.losses.since(std::max(*handle.losses, told));
  lock.unlock();
  if (status || !call.seesResult()) return status;
  lock.lock();
  if (role != HandleUsers::Role::kUnknown) told = inode.losses.count();
  inode.losses.noteTold();
  return status;
}

// A writer may ignore the result of its close, and tell another node to publish the file.
void afterAnnouncedLoss(Client& client, const FileHandle& handle, auto next) {
  if (client.inodes().lossLedger().isEmpty()) return next();
  Inode& inode = *handle.inode;
  MutexLock lock(inode.mutex);
  const Status whole = inode.losses.since(*handle.losses);
  lock.unlock();
  if (whole) return next();
  client.lostChanges().announce(inode.id, std::move(next));
}

// The process may have stored into a mapping of the file, so this waits briefly for those pages. A
// reader may have lost a lock.
void flushForNonWriter(Client& client, const FileHandle& handle, Answer<Done> answer) {
  Inode& inode = *handle.inode;
  MutexLock lock(inode.mutex);
  const Status status = handle.writing
                            ? Status(Done{})
                            : inode.losses.since(std::max(*handle.losses, handle.lossesAtOpen));
  lock.unlock();
  if (inode.writes.isIdle()) return answer(status);
  const auto reply = onlyOnce([status, answer = std::move(answer)] { answer(status); });
  client.alarms().after(MappedWrites::kReplyWithin, reply);
  inode.writes.afterWriteBacks(PendingWrites::Stage::kVisible, reply);
}

// ---- create ----

// The MDS has created the file and recorded it as open.
CreatedFile adoptCreated(const CallContext& call, const CreateOp& op, int flags,
                         const Outcome& outcome, Instant askedAt) {
  auto& client = call.client();
  const auto& node = *outcome.node;
  auto inode = client.inodes().obtain(node.attributes.inode);
  const bool writing = op.opening == Opening::kWriting;
  client.inodes().addHandle(inode, writing);
  auto taken = client.inodes().takeChange(*inode, node, askedAt);
  {
    const MutexLock lock(inode->mutex);
    inode->parent = op.parent;
    inode->unsynced.notePastKnown();
    inode->open.noteCreated(writing, op.unnamed, outcome.local);
    if (outcome.local)
      client.files().reports().limitRoom(*inode, node.room);
    else
      client.files().reports().noteRoom(*inode, node.room);
  }
  return {finishHandle(call, countUse(inode, flags)), {inode, taken, {op.parent, op.name}}};
}

struct Creation {
  CallPtr call;
  CreateOp op;
  int flags;
  Answer<CreatedFile> answer;
  int retriesLeft = kCreatesMax;
};
using CreationPtr = std::shared_ptr<Creation>;

void startCreation(const CreationPtr& creation);

void retryCreation(const CreationPtr& creation) {
  --creation->retriesLeft;
  startCreation(creation);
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

// Answers a create with a file that another client has created.
void openExisting(const CreationPtr& creation, InodeId id) {
  auto& client = creation->call->client();
  auto inode = client.inodes().obtain(id);
  client.inodes().setParent(*inode, creation->op.parent);
  const bool writing = creation->op.opening == Opening::kWriting;
  auto finish = [=, &client](const Result<Inodes::Taken>& taken) {
    if (taken) {
      auto handle = finishHandle(*creation->call, countUse(inode, creation->flags));
      return creation->answer(CreatedFile{std::move(handle), {inode, *taken, {}}});
    }
    client.files().handles().close(inode, writing);
    creation->answer(taken.error());
  };
  client.files().handles().open(inode, writing, [=, &client](Status opened) {
    if (isGone(opened.errnoOrZero())) return retryCreation(creation);
    if (!opened) return creation->answer(opened.error());
    if ((creation->flags & O_TRUNC) == 0) return client.files().attributes().get(inode, finish);
    SetAttrOp truncate{.inode = id, .mask = kSetSize | kKillPrivileges};
    setAttributes(creation->call, inode, truncate, finish);
  });
}

// The caller will not repeat its call after ESTALE. If it owns the file, it gets the file here.
void openOnLastAttempt(const CreationPtr& creation) {
  auto replied = [creation](Result<LookedUp> found) {
    if (!found) return creation->answer(found.error());
    if (!found->node) return retryCreation(creation);
    const auto& file = found->node->attributes;
    if (!mayOpenAsOwner(creation->call->identity(), file, creation->flags))
      return creation->answer(Errno(ESTALE));
    openExisting(creation, file.inode);
  };
  creation->call->client().mds().lookup(creation->op.parent, creation->op.name, replied);
}

// The MDS always creates exclusively.
void startCreation(const CreationPtr& creation) {
  auto& client = creation->call->client();
  auto replied = [creation, askedAt = client.inodes().now()](Result<Outcome> outcome) {
    if (outcome)
      return creation->answer(
          adoptCreated(*creation->call, creation->op, creation->flags, *outcome, askedAt));
    if (outcome.error() != Errno(EEXIST) || (creation->flags & O_EXCL) != 0)
      return creation->answer(outcome.error());
    if (creation->retriesLeft == 0 || !creation->call->isLastAttempt())
      return creation->answer(Errno(ESTALE));
    openOnLastAttempt(creation);
  };
  executeCreate(creation->call, creation->op, std::move(replied));
}

}  // namespace

void open(const CallPtr& call, InodeId id, int flags, Answer<FileHandle> answer) {
  auto& client = call->client();
  auto inode = client.inodes().obtain(id);
  const bool writing = isWriting(flags);
  Answer<Done> opened = [call, &client, handle = countUse(inode, flags), flags,
                         answer = std::move(answer)](Status status) {
    if (status && handle.writing && !mayOpenToWrite(flagsOf(*handle.inode), flags)) {
      client.files().handles().close(handle.inode, handle.writing);
      status = Errno(protectionError(flagsOf(*handle.inode)));
    }
    if (!status) {
      uncountUse(handle);
      return answer(status.error());
    }
    if (!handle.writing) hintDataOnMdt(client, *handle.inode);
    client.heat().opened(handle.inode->id, flags);
    if (!handle.writing || !handle.inode->hasUncheckedReads)
      return answer(finishHandle(*call, handle));
    // A mapping would write unverified pages back. There are no new ones while it is open.
    client.upperCache().invalidatePages(
        handle.inode->id, [call, handle, answer] { answer(finishHandle(*call, handle)); });
  };
  auto start = [call, inode, writing, opened = std::move(opened)]() mutable {
    if (call->hasGivenUp()) return opened(Errno(EINTR));
    call->client().files().handles().open(inode, writing, std::move(opened));
  };
  // An abandoned mutation may still unlink the file. A writer must then fail, and look it up again.
  if (!writing) return start();
  client.abandonedChanges().after({{Subject::Part::kAttributes, id}, {Subject::Part::kData, id}},
                                  std::move(start));
}

FileHandle inheritHandle(Client& client, InodeId id, int flags, uint64_t lossMark) {
  auto handle = countUse(client.inodes().obtain(id), flags);
  client.inodes().addHandle(handle.inode, handle.writing);
  const MutexLock lock(handle.inode->mutex);
  handle.losses = handle.inode->losses.inheritMark(lossMark);
  handle.lossesAtOpen = *handle.losses;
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
  startCreation(std::make_shared<Creation>(call, std::move(op), flags, std::move(answer)));
}

void createUnnamed(const CallPtr& call, InodeId parent, uint32_t mode, int flags,
                   Answer<CreatedFile> answer) {
  CreateOp op{.parent = parent,
              .mode = (mode & ALLPERMS) | S_IFREG,
              .opening = Opening::kWriting,
              .unnamed = true,
              .linkable = (flags & O_EXCL) == 0};
  executeCreate(call, op, [call, op, flags, answer = std::move(answer)](Result<Outcome> outcome) {
    if (!outcome) return answer(outcome.error());
    answer(adoptCreated(*call, op, flags, *outcome, 0));
  });
}

void flush(const CallPtr& call, const FileHandle& handle, uint64_t lockOwner, Answer<Done> answer) {
  auto& client = call->client();
  // The locks go last, so that their next holder sees what was written under them.
  auto unlock = [&client, id = handle.inode->id, lockOwner,
                 answer = std::move(answer)](Status flushed) {
    client.locks().closed(id, lockOwner, [answer, flushed] { answer(flushed); });
  };
  const auto role =
      handle.writing ? handle.users->roleOf(call->processId()) : HandleUsers::Role::kBystander;
  if (role == HandleUsers::Role::kBystander)
    return flushForNonWriter(client, handle, std::move(unlock));
  auto finish = [call, handle, role, unlock = std::move(unlock)](Status flushed) {
    afterAnnouncedLoss(call->client(), handle, [=] {
      const Status whole = takeCloseError(*call, handle, role);
      unlock(whole ? flushed : whole);
    });
  };
  client.files().syncs().flush(handle.inode, true, nullptr, std::move(finish));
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
