#include "client/ops/rename_order.h"

#include <sys/stat.h>

#include <chrono>
#include <utility>

#include "client/dirops/async_dirops.h"
#include "client/file/only_once.h"

namespace trainfs::client::ops {

namespace {

// The client knows only where it last saw an inode, and hard links or other clients can put a file
// into a directory without that. So the rename of a directory also waits briefly for other files.
constexpr std::chrono::milliseconds kRenameWaitsForOthers{200};

bool wasSeenAtOrBelow(Inodes& inodes, InodeId file, InodeId top) {
  constexpr int kDepthMax = 4096;  // stale parents can form a loop
  for (int depth = 0; depth < kDepthMax && file != kNoInode; ++depth) {
    if (file == top) return true;
    if (file == inodes.root()) break;
    file = inodes.parentOf(file);
  }
  return false;
}

bool mayBeRenamedDirectory(Inodes& inodes, InodeId id) {
  const auto inode = inodes.find(id);
  if (!inode) return true;
  const MutexLock lock(inode->mutex);
  return inode->attributes.mode == 0 || S_ISDIR(inode->attributes.mode);
}

// `renamed` is kNoInode if it is unknown.
void flushRenamed(Client& client, InodeId renamed, const Waiter& waiter) {
  WriteBack& writeBack = client.files().writeBack();
  const bool mayHaveFiles = mayBeRenamedDirectory(client.inodes(), renamed);
  for (const InodePtr& file : writeBack.filesBehind()) {
    if (file->id == renamed ||
        (mayHaveFiles && wasSeenAtOrBelow(client.inodes(), file->id, renamed))) {
      writeBack.flush(file, [waiter] {});
    } else if (mayHaveFiles && !writeBack.isStuck(*file)) {
      const auto release = onlyOnce([waiter] {});
      client.alarms().after(kRenameWaitsForOthers, release);
      writeBack.flush(file, release);
    }
  }
}

void flushEntry(Client& client, InodeId directory, const std::string& name, const Waiter& waiter) {
  const auto found = client.inodes().entries().find({directory, name});
  if (found && client.coherence().mayCache())
    return flushRenamed(client, found->target.inode, waiter);
  client.mds().lookup(directory, name, [&client, waiter](const Result<LookedUp>& reply) {
    flushRenamed(client, reply && reply->node ? reply->node->attributes.inode : kNoInode, waiter);
  });
}

// The files of a directory can be at any depth and on any MDT. The rename of anything else waits
// only for the changes in its two directories, as every request does.
void flushQueuedChanges(Client& client, const RenameOp& op, const Waiter& waiter) {
  AsyncDirops* dirops = client.mds().asyncDirops();
  // The queues may still have changes from before write-behind was turned off.
  if (dirops == nullptr || (dirops->isOn() && !dirops->writesBehind())) return;
  const auto found = client.inodes().entries().find({op.parent, op.name});
  if (op.exchange || !found || mayBeRenamedDirectory(client.inodes(), found->target.inode))
    dirops->queue().afterAll([waiter] {});
}

}  // namespace

void afterWorkInRenamed(Client& client, const RenameOp& op, std::function<void()> next) {
  const Waiter waiter = makeWaiter(std::move(next));
  flushQueuedChanges(client, op, waiter);
  if (client.files().writeBack().filesBehind().empty()) return;
  flushEntry(client, op.parent, op.name, waiter);
  if (op.exchange) flushEntry(client, op.newParent, op.newName, waiter);
}

}  // namespace trainfs::client::ops
