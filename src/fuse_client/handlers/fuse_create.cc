// FUSE handlers that make files and open them at once.
#include <fcntl.h>
#include <sys/stat.h>

#include "client/client.h"
#include "client/file/file_flags.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

// The file is made: hands it, open, to the kernel.
void giveCreated(const RequestPtr& request, const CreateOp& op, const fuse_file_info& info,
                 const Outcome& outcome, Instant askedAt) {
  auto& client = request->client();
  auto& node = *outcome.node;
  auto inode = client.inodes().obtain(node.attributes.inode);
  bool writing = op.opening == Opening::kWriting;
  client.inodes().addHandle(inode, writing);
  Created created{client.inodes().takeChange(*inode, node, askedAt),
                  {op.parent, op.name, outcome.keepName, askedAt}};
  {
    std::lock_guard lock(inode->mutex);
    inode->parent = op.parent;
    inode->pastUnknown = false;
    inode->toldOpen = true;
    inode->toldWriting = inode->marked = writing;
    inode->orphan = op.unnamed;
    client.files().noteRoom(*inode, node.room);
  }
  giveHandle(request, inode, info, writing, created);
}

// ---- files that others make at the same time ----

// Attempts for one caller while others make the file, and remove it, each time before he gets it.
constexpr int kAttemptsMax = 16;

// What the kernel would check of a file that is there before it opens it, for its owner. Of others
// it would want to know more: groups, ACLs, whether the directory is sticky.
bool mayOpenAsOwner(Request& request, const Attributes& file, int openFlags) {
  bool reading = (openFlags & O_ACCMODE) != O_WRONLY;
  bool writing = isWriting(openFlags) || (openFlags & O_TRUNC) != 0;
  uint32_t wanted = (reading ? S_IRUSR : 0) | (writing ? S_IWUSR : 0);
  return S_ISREG(file.mode) && file.uid == request.identity().uid &&
         (file.mode & wanted) == wanted && (!writing || mayOpenToWrite(file.flags, openFlags));
}

// Opens a file that is there as if it had just been made; `gone` if it is there no more.
void openMade(const RequestPtr& request, const CreateOp& op, const fuse_file_info& info,
              const Node& node, const std::function<void()>& gone) {
  auto& client = request->client();
  auto inode = client.inodes().obtain(node.attributes.inode);
  client.inodes().setParent(*inode, op.parent);
  bool writing = op.opening == Opening::kWriting;
  auto give = [=](Result<Inodes::Taken> taken) {
    if (taken) return giveHandle(request, inode, info, writing, Created{*taken, {}});
    request->client().files().close(inode, writing);
    request->error(taken.error().code());
  };
  client.files().open(inode, writing, [=](Status opened) {
    if (isGone(opened.errnoOrZero())) return gone();
    if (!opened) return request->error(opened.error().code());
    auto& files = request->client().files();
    if (!(info.flags & O_TRUNC)) return files.attributes(inode, give);
    SetAttrOp empty{.inode = inode->id, .mask = kSetSize | kKillPrivileges};
    files.setAttributes(inode, request->identity(), empty, give);
  });
}

// Exclusively at first: if the file has come into being meanwhile, the kernel is told that it knows
// something stale, looks the name up again and opens what is there, with its own checks of
// permission. It does so once; who is late again gets the file here, if it is his.
void createOrOpen(const RequestPtr& request, const CreateOp& op, const fuse_file_info& info,
                  int attemptsLeft) {
  request->create(op, [=, askedAt = request->client().inodes().now()](Result<Outcome> outcome) {
    auto& client = request->client();
    if (outcome && !outcome->node) return request->error(EIO);
    if (outcome) return giveCreated(request, op, info, *outcome, askedAt);
    bool late = outcome.error() == Errno(EEXIST) && !(info.flags & O_EXCL);
    if (!late) return request->error(outcome.error().code());
    if (attemptsLeft == 0 || !client.secondTries().has(request->caller()))
      return request->error(ESTALE);
    auto again = [=] { createOrOpen(request, op, info, attemptsLeft - 1); };
    client.mds().lookup(op.parent, op.name, [=](Result<LookedUp> found) {
      if (!found) return request->error(found.error().code());
      if (!found->node) return again();
      if (!mayOpenAsOwner(*request, found->node->attributes, info.flags))
        return request->error(ESTALE);
      openMade(request, op, info, *found->node, again);
    });
  });
}

void create(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode,
            fuse_file_info* file) {
  auto request = Request::begin(req);
  CreateOp op{.parent = inodeOf(req, parent), .name = name, .mode = (mode & 07777) | S_IFREG};
  op.opening = isWriting(file->flags) ? Opening::kWriting : Opening::kReading;
  createOrOpen(request, op, *file, kAttemptsMax);
}

// O_TMPFILE: without a name, and for writing, says the kernel.
void tmpfile(fuse_req_t req, fuse_ino_t parent, mode_t mode, fuse_file_info* file) {
  auto request = Request::begin(req);
  CreateOp op{.parent = inodeOf(req, parent),
              .mode = (mode & 07777) | S_IFREG,
              .opening = Opening::kWriting,
              .unnamed = true,
              .linkable = (file->flags & O_EXCL) == 0};
  request->create(op, [=, info = *file](Result<Outcome> outcome) {
    if (!outcome) return request->error(outcome.error().code());
    if (!outcome->node) return request->error(EIO);
    giveCreated(request, op, info, *outcome, 0);
  });
}

}  // namespace

void addCreateOps(fuse_lowlevel_ops& ops) {
  ops.create = create;
  ops.tmpfile = tmpfile;
}

}  // namespace trainfs::client
