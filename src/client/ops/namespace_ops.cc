#include "client/ops/namespace_ops.h"

#include <sys/stat.h>

#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "base/status_of.h"
#include "base/task.h"
#include "client/cache/attribute_view.h"
#include "client/cache/value_view.h"
#include "client/dirops/async_dirops.h"
#include "client/ops/local_rename.h"
#include "client/ops/loss_checks.h"
#include "client/ops/mutation.h"
#include "client/ops/rename_order.h"
#include "client/ops/snapshot_ops.h"

namespace trainfs::client::ops {

namespace {

// With more open files than this, an unlink looks the name up instead of listing them all.
constexpr size_t kKeepOpenMax = 32;

// How often a lookup is repeated when other clients keep removing the inode that it finds.
constexpr int kLookupsMax = 16;

Task<Result<Entry>> withNewestAttributes(Client& client, Entry entry) {
  const auto newest =
      co_await awaitCallback<Result<Inodes::Taken>>([&client, inode = entry.inode](auto done) {
        client.files().attributes().getOrEstimate(inode, std::move(done));
      });
  if (!newest) co_return newest.error();
  entry.taken = *newest;
  co_return entry;
}

// ---- lookup ----

// Answers from the entry table, if it has the entry and the attributes are cached too.
std::optional<Entry> cachedEntry(CallContext& call, InodeId directory, std::string& name) {
  auto& client = call.client();
  auto& inodes = client.inodes();
  if (!client.coherence().mayCache()) return std::nullopt;
  const auto found = inodes.entries().find({directory, name});
  if (!found) return std::nullopt;
  if (found->target.prefetched) client.namesAhead().hit(directory);
  Entry entry;
  if (const InodeId id = found->target.inode; id != kNoInode) {
    entry.inode = inodes.findCached(id);
    if (!entry.inode) return std::nullopt;
    const bool mustHoldOpen = call.isLastAttempt();
    const auto taken = AttributeView(*entry.inode).serveLookup(directory, mustHoldOpen);
    if (!taken) {
      inodes.dropIfUnused(id);
      return std::nullopt;
    }
    entry.taken = *taken;
  }
  ++client.statistics().namesFromTable;
  entry.name = {directory, std::move(name)};
  return entry;
}

Entry cacheLookedUp(Client& client, const ToldName& name, const LookedUp& reply, Instant askedAt) {
  auto& inodes = client.inodes();
  const EntryName entry{name.directory, name.name};
  if (!reply.node) {
    if (reply.keepName) inodes.entries().put(entry, {}, askedAt);
    if (reply.keepName) client.namesAhead().lookedUpAbsent(name.directory);
    return {.name = name};
  }
  auto inode = inodes.obtain(reply.node->attributes.inode);
  const auto taken = inodes.take(*inode, *reply.node, askedAt);
  if (name.name != "." && name.name != "..") inodes.setParent(*inode, name.directory);
  if (reply.keepName || reply.foreignFile) {
    const bool missed = !inodes.entries().has(entry);
    inodes.putEntry(entry, *inode, {.foreign = reply.foreignFile}, askedAt);
    if (missed && reply.keepName) client.namesAhead().lookedUp(name.directory);
  }
  return {std::move(inode), taken, name};
}

Task<Result<Entry>> fetchEntry(Client& client, const ToldName& name) {
  const Instant askedAt = client.inodes().now();
  if (name.name == ".") {
    auto node = co_await awaitCallback<Result<Node>>(
        [&](auto done) { client.mds().getattrOrEstimate(name.directory, std::move(done)); });
    if (!node) co_return node.error();
    co_return cacheLookedUp(client, name, {.node = *std::move(node)}, askedAt);
  }
  client.importAhead().missed(name.directory, name.name);
  const auto reply = co_await awaitCallback<Result<LookedUp>>(
      [&](auto done) { client.mds().lookup(name.directory, name.name, std::move(done)); });
  if (!reply) co_return reply.error();
  co_return cacheLookedUp(client, name, *reply, askedAt);
}

Task<Result<Entry>> lookupAtMds(CallPtr call, ToldName name) {
  for (int retriesLeft = kLookupsMax;; --retriesLeft) {
    auto entry = co_await fetchEntry(call->client(), name);
    if (!entry || !entry->inode) co_return entry;
    const bool mayRetry = retriesLeft != 0 && name.name != ".";
    if (mayRetry && !S_ISDIR(entry->taken.attributes.mode) && call->isLastAttempt()) {
      const Status held = co_await awaitCallback<Status>(
          [call, inode = entry->inode](auto done) { call->holdOpen(inode, std::move(done)); });
      if (isGone(held.errnoOrZero())) continue;
    } else if (entry->taken.current || entry->taken.estimated) {
      co_return entry;
    }
    // The open or a mutation has overtaken the reply, or this client has writes to report first.
    auto newest = co_await withNewestAttributes(call->client(), *std::move(entry));
    if (!mayRetry || !isGone(newest.errnoOrZero())) co_return newest;
  }
}

Task<Result<Entry>> lookupNow(const CallPtr& call, ToldName name) {
  if (auto entry = cachedEntry(*call, name.directory, name.name)) co_return *std::move(entry);
  co_return co_await lookupAtMds(call, std::move(name));
}

// An abandoned mutation may still change this name or its inode.
Task<Result<Entry>> lookupAfterAbandoned(CallPtr call, ToldName name) {
  auto& abandoned = call->client().abandonedChanges();
  const Subjects ofName{{Subject::Part::kEntry, name.directory, name.name}};
  do {
    co_await awaitCallback([&](auto done) { abandoned.after(ofName, std::move(done)); });
    if (call->hasGivenUp()) co_return Errno(EINTR);
    auto entry = co_await lookupNow(call, name);
    if (!entry || !entry->inode) co_return entry;
    const Subjects ofInode{{Subject::Part::kAttributes, entry->inode->id}};
    if (!abandoned.concerns(ofInode)) co_return entry;
    call->client().inodes().dropIfUnused(entry->inode->id);
    entry->inode = nullptr;
    co_await awaitCallback([&](auto done) { abandoned.after(ofInode, std::move(done)); });
  } while (abandoned.anyMetadata());
  co_return co_await lookupNow(call, name);
}

// ---- adding entries ----

Entry cacheMadeNode(Client& client, const CreateOp& op, const Outcome& outcome, Instant askedAt) {
  auto& inodes = client.inodes();
  auto inode = inodes.obtain(outcome.node->attributes.inode);
  const auto taken = inodes.takeChange(*inode, *outcome.node, askedAt);
  inodes.setParent(*inode, op.parent);
  if (outcome.keepNames) inodes.entries().putEmpty(inode->id, askedAt);
  if (outcome.local && !op.target.empty())
    ValueView(*inode).keepLinkTarget(op.target, inodes.sharedValues());
  auto* dirops = client.mds().asyncDirops();
  if (outcome.keepNames && !outcome.local && dirops != nullptr && dirops->writesBehind())
    dirops->noteMade(inode->id);
  return {std::move(inode), taken, {op.parent, op.name}};
}

Task<> runMakeNode(CallPtr call, CreateOp op, Answer<Entry> answer) {
  auto& client = call->client();
  const Instant askedAt = client.inodes().now();
  Mutation mutation(call);
  const auto outcome = co_await mutation.create(op);
  if (!outcome) co_return answer(outcome.error());
  answer(cacheMadeNode(client, op, *outcome, askedAt));
}

// A Task of its own, so that the mutation ends without waiting for the attributes.
void answerWithNewest(Client& client, Entry entry, Answer<Entry> answer) {
  if (entry.taken.current) return answer(std::move(entry));
  spawn(withNewestAttributes(client, std::move(entry)), std::move(answer));
}

Task<> runLink(CallPtr call, LinkOp op, Answer<Entry> answer) {
  auto& client = call->client();
  if (LocalRename local(call); const auto queued = co_await local.attempt(op)) {
    if (!*queued) co_return answer(queued->error());
    co_return answerWithNewest(client,
                               {client.inodes().obtain(op.inode), **queued, {op.parent, op.name}},
                               std::move(answer));
  }

  const Instant askedAt = client.inodes().now();
  const Status ready = co_await prepareLink(*call, op);
  if (!ready) co_return answer(ready.error());

  Mutation mutation(call);
  const auto outcome = co_await mutation.execute(call->identity(), op);
  if (!outcome) co_return answer(outcome.error());
  if (!outcome->node) co_return answer(Errno(EIO));

  const auto inode = client.inodes().obtain(outcome->node->attributes.inode);
  const auto taken = client.inodes().takeChange(*inode, *outcome->node, askedAt);
  answerWithNewest(client, {inode, taken, {op.parent, op.name}}, std::move(answer));
}

// ---- removing entries ----

// A list of open inodes. It has the inode behind the name if that is open here, and the MDS then
// keeps that inode as an orphan.
Task<std::vector<InodeId>> inodesToKeepOpen(Client& client, InodeId parent,
                                            const std::string& name) {
  if (auto all = client.inodes().openInodes(kKeepOpenMax)) co_return *std::move(all);
  const auto ifOpen = [&client](InodeId id) {
    return client.inodes().isOpen(id) ? std::vector{id} : std::vector<InodeId>();
  };
  // A request would make an asynchronous unlink wait for the MDS after all.
  const AsyncDirops* dirops = client.mds().asyncDirops();
  if (dirops != nullptr && dirops->isOn() && client.coherence().mayCache()) {
    if (const auto entry = client.inodes().entries().find({parent, name}))
      co_return ifOpen(entry->target.inode);
  }
  const auto found = co_await awaitCallback<Result<LookedUp>>(
      [&](auto done) { client.mds().lookup(parent, name, std::move(done)); });
  if (!found || !found->node) co_return {};
  co_return ifOpen(found->node->attributes.inode);
}

void updateCachesAfterUnlink(Client& client, const Outcome& outcome, Instant askedAt) {
  client.inodes().forgetRemoved(outcome.removed);
  // Only the first reply says which inode is gone.
  if (outcome.resent && outcome.removed == kNoInode && !outcome.node) client.inodes().forgetAll();
  if (!outcome.node) return;
  auto inode = client.inodes().find(outcome.node->attributes.inode);
  if (!inode) return;
  // A caller that looked the name up earlier may be about to open the inode.
  client.inodes().takeChange(*inode, *outcome.node, askedAt);
  client.files().handles().noteUnlinked(inode);
}

// A rename may have replaced an inode that the reply does not describe.
void invalidateReplaced(Client& client, const RenameOp& op, const Outcome& outcome) {
  for (auto id : op.keepOpen) client.files().handles().noteReplaced(id);
  client.inodes().forgetHardLinked();
  if (!outcome.resent) return;
  client.inodes().recall({{Kept::kEverything, kNoInode}});
  client.upperCache().invalidateAll([] {});
}

void updateCachesAfterRename(Client& client, const RenameOp& op, const Outcome& outcome,
                             Instant askedAt) {
  auto& inodes = client.inodes();
  auto moveTo = [&](const std::optional<Node>& node, InodeId directory) {
    if (!node) return;
    auto moved = inodes.obtain(node->attributes.inode);
    inodes.takeChange(*moved, *node, askedAt);
    inodes.setParent(*moved, directory);
  };
  moveTo(outcome.node, op.newParent);
  moveTo(outcome.exchanged, op.parent);
  inodes.forgetRemoved(outcome.removed);
  if (outcome.removed != kNoInode) client.upperCache().invalidatePagesLater(outcome.removed);
  if (op.exchange && !outcome.exchanged) inodes.forgetAll();
  if (!op.exchange && !op.noReplace) invalidateReplaced(client, op, outcome);
}

// For UnlinkOp and RmdirOp.
template <typename Op>
Task<> runRemoval(CallPtr call, Op op, Answer<Done> answer) {
  auto& client = call->client();
  client.mds().hurry();  // or a file that was closed would be kept as an open one
  const FileHandles::Removal removal(client.files().handles());
  op.keepOpen = co_await inodesToKeepOpen(client, op.parent, op.name);

  const Instant askedAt = client.inodes().now();
  Mutation mutation(call);
  Identity remover = call->identity();
  remover.removal = call->removalNumber();
  const Result<Outcome> outcome = co_await mutation.execute(std::move(remover), std::move(op));
  if (!outcome) co_return answer(outcome.error());
  updateCachesAfterUnlink(client, *outcome, askedAt);
  answer(Done{});
}

Task<> runUnlink(CallPtr call, UnlinkOp op, Answer<Done> answer) {
  if (LocalRename local(call); const auto queued = co_await local.attempt(op))
    co_return answer(statusOf(*queued));
  co_await runRemoval(std::move(call), std::move(op), std::move(answer));
}

template <typename T>
void answerRename(CallContext& call, const RenameOp& op, const Result<T>& result,
                  const Answer<Done>& answer) {
  const Status renamed = statusOf(result);
  noteRenameResult(call, op, renamed);
  answer(renamed);
}

Task<> runRename(CallPtr call, RenameOp op, Answer<Done> answer) {
  auto& client = call->client();
  if (LocalRename local(call); const auto queued = co_await local.attempt(op))
    co_return answerRename(*call, op, *queued, answer);

  const Status ready = co_await prepareRename(*call, op);
  if (!ready) co_return answer(ready);

  client.mds().hurry();  // or a file that was closed would be kept as an open one
  const FileHandles::Removal removal(client.files().handles());
  op.keepOpen = co_await inodesToKeepOpen(client, op.newParent, op.newName);

  const Instant askedAt = client.inodes().now();
  Mutation mutation(call);
  Identity renamer = call->identity();
  if (!op.exchange && !op.noReplace) renamer.removal = call->removalNumber(/*removes=*/false);
  const auto outcome = co_await mutation.execute(std::move(renamer), op);
  if (outcome && outcome->removed != kNoInode) call->removalNumber();  // ends the pause
  if (outcome) updateCachesAfterRename(client, op, *outcome, askedAt);
  answerRename(*call, op, outcome, answer);
}

}  // namespace

// A cache hit needs no Task.
void lookup(const CallPtr& call, InodeId directory, std::string name, Answer<Entry> answer) {
  answer = whileWholeAndSealed(call->client(), std::move(answer));
  if (call->client().abandonedChanges().anyMetadata())
    return spawn(lookupAfterAbandoned(call, {directory, std::move(name)}), std::move(answer));
  if (auto entry = cachedEntry(*call, directory, name)) return answer(*std::move(entry));
  spawn(lookupAtMds(call, {directory, std::move(name)}), std::move(answer));
}

void makeNode(const CallPtr& call, CreateOp op, Answer<Entry> answer) {
  spawn(runMakeNode(call, std::move(op), std::move(answer)));
}

void link(const CallPtr& call, const LinkOp& op, Answer<Entry> answer) {
  spawn(runLink(call, op, std::move(answer)));
}

void unlink(const CallPtr& call, const UnlinkOp& op, Answer<Done> answer) {
  spawn(runUnlink(call, op, std::move(answer)));
}

void rmdir(const CallPtr& call, const RmdirOp& op, Answer<Done> answer) {
  spawn(runRemoval(call, op, std::move(answer)));
}

void rename(const CallPtr& call, const RenameOp& op, Answer<Done> answer) {
  spawn(runRename(call, op, std::move(answer)));
}

void readlink(const CallPtr& call, InodeId id, Answer<std::string> answer) {
  auto& client = call->client();
  answer = whileWhole(client, std::move(answer));
  auto inode = client.inodes().obtain(id);
  const auto cached = ValueView(*inode).linkTarget(client.coherence());
  if (cached) {
    client.accessTimes().read(inode);
    return answer(*cached);
  }
  client.mds().readlink(id,
                        [&client, inode, answer = std::move(answer)](Result<std::string> target) {
                          if (!target) return answer(target.error());
                          client.accessTimes().read(inode);
                          ValueView(*inode).keepLinkTarget(*target, client.inodes().sharedValues());
                          answer(std::move(target));
                        });
}

}  // namespace trainfs::client::ops
