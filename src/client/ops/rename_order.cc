#include "client/ops/rename_order.h"

#include <sys/stat.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/base/waiter.h"
#include "client/cache/attribute_view.h"
#include "client/dirops/async_dirops.h"
#include "client/file/only_once.h"
#include "client/ops/loss_checks.h"

namespace trainfs::client::ops {
namespace {

// Most work ends sooner than the MDS could say whether it is in the renamed directory.
constexpr std::chrono::milliseconds kRenameWaitsForOthers{100};
constexpr std::chrono::seconds kRenameLocatesEvery{2};

// An inode that gets a new name.
struct Published {
  InodeId directory;
  std::string name;  // empty for a link
  InodeId inode = kNoInode;
  bool mayBeDirectory = false;
  int error = 0;  // of its lookup
};

struct Publication {
  std::vector<Published> items;
  std::vector<InodeId> directories;  // of the old and the new name
  ToldName target;
};

bool mayBeRenamedDirectory(Inodes& inodes, InodeId id) {
  const auto inode = inodes.find(id);
  if (!inode) return true;
  const uint32_t mode = AttributeView(*inode).lastKnown().mode;
  return mode == 0 || S_ISDIR(mode);
}

// A change is in the ledger before it leaves its queue, so the order matters.
bool hasPendingOrLostChanges(Client& client) {
  AsyncDirops* dirops = client.mds().asyncDirops();
  return !client.files().writeBack().isEmpty() || !client.mappedWrites().isSettled() ||
         (dirops != nullptr && !dirops->queue().isEmpty()) ||
         !client.inodes().lossLedger().isEmpty();
}

// The wait of a directory's rename for the work on one inode.
struct WaitForWork {
  InodeId busy, directory;
  std::function<void()> release;
  std::shared_ptr<std::atomic<bool>> hasEnded;
};

// It asks again, because the inode can be removed, and an MDT that did not reply can return.
void releaseIfOutside(Client& client, const WaitForWork& wait, Alarms::Clock::duration delay) {
  client.alarms().after(delay, [&client, wait] {
    if (*wait.hasEnded) return;
    client.lostChanges().locator().locate(wait.busy, [&client, wait](const Location& location) {
      if (!location.mayBeBelow(wait.directory)) return wait.release();
      releaseIfOutside(client, wait, kRenameLocatesEvery);
    });
  });
}

// Returns what to call when the work on `busy` has ended. It keeps `waiter` until then, unless the
// work is slow and outside `top`.
std::function<void()> holdIfBelow(Client& client, InodeId busy, const Published& top,
                                  const Waiter& waiter) {
  const auto hasEnded = std::make_shared<std::atomic<bool>>(false);
  auto release = onlyOnce([waiter, hasEnded] { *hasEnded = true; });
  if (busy != top.inode)
    releaseIfOutside(client, {busy, top.inode, release, hasEnded}, kRenameWaitsForOthers);
  return release;
}

// Otherwise each rename during an outage would be slow, and would leave a waiter on the file.
void flushIfBelow(Client& client, const InodePtr& file, const Published& top,
                  const Waiter& waiter) {
  client.lostChanges().locator().locate(file->id, [=, &client](const Location& location) {
    if (location.mayBeBelow(top.inode))
      client.files().writeBack().flush(file, holdIfBelow(client, file->id, top, waiter));
  });
}

void flushPublishedData(Client& client, const Published& item, const Waiter& waiter) {
  constexpr auto kStored = PendingWrites::Stage::kStored;
  WriteBack& writeBack = client.files().writeBack();
  if (const InodePtr file = client.inodes().find(item.inode)) {
    writeBack.flush(file, [waiter] {});
    file->writes.afterWriteBacks(kStored, [waiter] {});
  }
  if (!item.mayBeDirectory) return;
  for (const InodePtr& file : writeBack.bufferedFiles()) {
    if (writeBack.isStuck(*file))
      flushIfBelow(client, file, item, waiter);
    else
      writeBack.flush(file, holdIfBelow(client, file->id, item, waiter));
  }
  if (client.mappedWrites().isSettled()) return;
  for (const InodePtr& file : client.inodes().all())
    if (file->writes.anyOverdue())
      file->writes.afterWriteBacks(kStored, holdIfBelow(client, file->id, item, waiter));
}

void flushPublished(Client& client, const Published& item, const Waiter& waiter) {
  flushPublishedData(client, item, waiter);
  AsyncDirops* dirops = client.mds().asyncDirops();
  if (dirops == nullptr) return;
  BatchQueue& queue = dirops->queue();
  if (!item.mayBeDirectory) return queue.afterInode(item.inode, [waiter] {});
  queue.afterMdt(item.inode.birthMdt(), [waiter] {});
  for (const InodeId directory : queue.changedDirectories())
    if (!onSameMdt(directory, item.inode))
      queue.afterInode(directory, holdIfBelow(client, directory, item, waiter));
}

// `item` lives as long as `waiter`.
void findAndFlush(Client& client, Published& item, const Waiter& waiter) {
  if (item.inode != kNoInode) return flushPublished(client, item, waiter);
  const auto found = client.inodes().entries().find({item.directory, item.name});
  if (found && found->target.inode != kNoInode && client.coherence().mayCache()) {
    item.inode = found->target.inode;
    item.mayBeDirectory = mayBeRenamedDirectory(client.inodes(), item.inode);
    return flushPublished(client, item, waiter);
  }
  client.mds().lookup(item.directory, item.name, [&, waiter](const Result<LookedUp>& reply) {
    item.error = reply.errnoOrZero();
    if (!reply || !reply->node) return;
    item.inode = reply->node->attributes.inode;
    item.mayBeDirectory = S_ISDIR(reply->node->attributes.mode);
    flushPublished(client, item, waiter);
  });
}

// It makes every check, so that one error reports all that the call covers.
Status checkPublication(CallContext& call, const Publication& publication) {
  for (const Published& item : publication.items)
    if (item.error != 0) return Errno(item.error);
  LossLedger& ledger = call.client().inodes().lossLedger();
  if (ledger.isEmpty()) return Done{};
  if (call.isKilled()) return Errno(EINTR);
  Status status = checkChangeIn(call, publication.directories);
  for (const Published& item : publication.items) {
    if (ledger.refusesMoveOf({item.directory, item.name})) status = Errno(EIO);
    if (ledger.refusesMoveOf(item.inode, item.mayBeDirectory, call.process())) status = Errno(EIO);
  }
  const auto& [directory, name] = publication.target;
  const bool isLink = publication.items.front().name.empty();
  if (!status) ledger.noteRefusedTarget(call.processId(), {directory, name}, isLink);
  return status;
}

Task<Status> preparePublication(CallContext& call, Publication& publication) {
  Client& client = call.client();
  co_await untilReleased([&](const Waiter& waiter) {
    for (const InodeId directory : publication.directories)
      client.mds().afterLocalChanges(directory, [waiter] {});
    for (Published& item : publication.items) findAndFlush(client, item, waiter);
  });
  co_await untilReleased([&](const Waiter& waiter) {
    for (const Published& item : publication.items)
      if (item.mayBeDirectory && !client.inodes().lossLedger().isEmpty())
        client.lostChanges().locate(item.inode, onlyOnce([waiter] {}));
  });
  co_return checkPublication(call, publication);
}

Task<Status> prepareQueuedPublication(CallContext& call, Publication publication, InodeId file) {
  Published& item = publication.items.front();
  item.inode = file;
  co_await untilReleased(
      [&](const Waiter& waiter) { flushPublishedData(call.client(), item, waiter); });
  co_return checkPublication(call, publication);
}

Publication publicationOf(const RenameOp& op) {
  Publication publication{.items = {{op.parent, op.name}},
                          .directories = {op.parent, op.newParent},
                          .target = {op.newParent, op.newName}};
  if (op.exchange) publication.items.push_back({op.newParent, op.newName});
  return publication;
}

Publication publicationOf(Inodes& inodes, const LinkOp& op) {
  return {.items = {{kNoInode, {}, op.inode}},
          .directories = {inodes.parentOf(op.inode), op.parent},
          .target = {op.parent, op.name}};
}

}  // namespace

Task<Status> prepareRename(CallContext& call, const RenameOp& op) {
  if (!hasPendingOrLostChanges(call.client())) co_return Done{};
  Publication publication = publicationOf(op);
  co_return co_await preparePublication(call, publication);
}

Task<Status> prepareLink(CallContext& call, const LinkOp& op) {
  if (!hasPendingOrLostChanges(call.client())) co_return Done{};
  Publication publication = publicationOf(call.client().inodes(), op);
  co_return co_await preparePublication(call, publication);
}

Task<Status> prepareQueued(CallContext& call, const RenameOp& op, InodeId file) {
  return prepareQueuedPublication(call, publicationOf(op), file);
}

Task<Status> prepareQueued(CallContext& call, const LinkOp& op, InodeId file) {
  return prepareQueuedPublication(call, publicationOf(call.client().inodes(), op), file);
}

}  // namespace trainfs::client::ops
