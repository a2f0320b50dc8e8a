#include "client/ops/namespace_ops.h"

#include <sys/stat.h>

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "client/dirops/async_dirops.h"
#include "client/ops/loss_checks.h"
#include "client/ops/mutation.h"
#include "client/ops/rename_order.h"

namespace trainfs::client::ops {

namespace {

// With more open files than this, an unlink looks the name up instead of listing them all.
constexpr size_t kKeepOpenMax = 32;

// How often a lookup is repeated when other clients keep removing the inode that it finds.
constexpr int kLookupsMax = 16;

// Answers with up-to-date attributes. If the inode is gone, runs `ifGone` instead when it is set.
void answerWithNewest(Client& client, const InodePtr& inode, const ToldName& name,
                      const Answer<Entry>& answer, const std::function<void()>& ifGone = nullptr) {
  client.files().attributes().getOrEstimate(inode, [=](Result<Inodes::Taken> newest) {
    if (ifGone && isGone(newest.errnoOrZero())) return ifGone();
    if (!newest) return answer(newest.error());
    answer(Entry{inode, *newest, name});
  });
}

// ---- lookup ----

struct Lookup {
  CallPtr call;
  InodeId directory;
  std::string name;
  Answer<Entry> answer;
  int retriesLeft = kLookupsMax;
};
using LookupPtr = std::shared_ptr<Lookup>;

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
    auto& inode = *entry.inode;
    MutexLock lock(inode.mutex);
    if (!inode.hasValidSize() || (mustHoldOpen && !S_ISDIR(inode.attributes.mode))) {
      lock.unlock();
      inodes.dropIfUnused(id);
      return std::nullopt;
    }
    inode.recent = true;
    inode.parent = directory;
    entry.taken = {inode.present(), true, inode.changedAt};
  }
  ++client.statistics().namesFromTable;
  entry.name = {directory, std::move(name)};
  return entry;
}

void startLookup(const LookupPtr& lookup);

void finishLookup(const LookupPtr& lookup, const Result<LookedUp>& reply, Instant askedAt) {
  if (!reply) return lookup->answer(reply.error());
  ToldName name{lookup->directory, lookup->name};
  const auto& node = reply->node;
  auto& client = lookup->call->client();
  const EntryName entry{lookup->directory, lookup->name};
  if (!node) {
    if (reply->keepName) client.inodes().entries().put(entry, {}, askedAt);
    if (reply->keepName) client.namesAhead().lookedUpAbsent(lookup->directory);
    return lookup->answer(Entry{.name = std::move(name)});
  }
  auto inode = client.inodes().obtain(node->attributes.inode);
  auto taken = client.inodes().take(*inode, *node, askedAt);
  if (name.name != "." && name.name != "..") client.inodes().setParent(*inode, name.directory);
  if (reply->keepName || reply->foreignFile) {
    const bool missed = !client.inodes().entries().has(entry);
    client.inodes().putEntry(entry, *inode, {.foreign = reply->foreignFile}, askedAt);
    if (missed && reply->keepName) client.namesAhead().lookedUp(lookup->directory);
  }
  std::function<void()> retry;
  if (lookup->retriesLeft != 0 && name.name != ".") {
    retry = [lookup] {
      --lookup->retriesLeft;
      startLookup(lookup);
    };
  }
  if (retry && !S_ISDIR(taken.attributes.mode) && lookup->call->isLastAttempt()) {
    return lookup->call->holdOpen(inode, [=, &client](Status held) {
      if (isGone(held.errnoOrZero())) return retry();
      answerWithNewest(client, inode, name, lookup->answer, retry);
    });
  }
  if (taken.current || taken.estimated)
    return lookup->answer(Entry{std::move(inode), taken, std::move(name)});
  // A mutation has overtaken the reply, or this client has writes to report first.
  answerWithNewest(client, inode, name, lookup->answer, retry);
}

void startLookup(const LookupPtr& lookup) {
  auto& client = lookup->call->client();
  const InodeId directory = lookup->directory;
  const auto& name = lookup->name;
  const Instant askedAt = client.inodes().now();
  if (name == ".") {
    return client.mds().getattrOrEstimate(directory, [lookup, askedAt](Result<Node> node) {
      if (!node) return lookup->answer(node.error());
      finishLookup(lookup, LookedUp{.node = *std::move(node)}, askedAt);
    });
  }
  client.importAhead().missed(directory, name);
  client.mds().lookup(directory, name, [lookup, askedAt](const Result<LookedUp>& reply) {
    finishLookup(lookup, reply, askedAt);
  });
}

void lookupNow(const CallPtr& call, InodeId directory, std::string name, Answer<Entry> answer) {
  if (auto entry = cachedEntry(*call, directory, name)) return answer(*std::move(entry));
  startLookup(std::make_shared<Lookup>(call, directory, std::move(name), std::move(answer)));
}

// ---- removing entries ----

// Calls `next` with a list of open inodes. It has the inode behind the name if that is open here.
void withOpenInodes(Client& client, InodeId parent, const std::string& name,
                    std::function<void(std::vector<InodeId>)> next) {
  if (auto all = client.inodes().openInodes(kKeepOpenMax)) return next(std::move(*all));
  // A request would make an asynchronous unlink wait for the MDS after all.
  const AsyncDirops* dirops = client.mds().asyncDirops();
  if (dirops != nullptr && dirops->isOn() && client.coherence().mayCache()) {
    if (const auto entry = client.inodes().entries().find({parent, name})) {
      const InodeId target = entry->target.inode;
      return next(client.inodes().isOpen(target) ? std::vector{target} : std::vector<InodeId>());
    }
  }
  client.mds().lookup(parent, name, [&client, next = std::move(next)](Result<LookedUp> found) {
    std::vector<InodeId> open;
    if (found && found->node && client.inodes().isOpen(found->node->attributes.inode))
      open.push_back(found->node->attributes.inode);
    next(std::move(open));
  });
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

// Runs a mutation that may remove the entry `name` of `parent`. The MDS keeps the inode as an
// orphan if this client has it open.
template <typename Op>
void removeEntry(const CallPtr& call, InodeId parent, const std::string& name, const Op& original,
                 Answer<Done> answer) {
  auto& client = call->client();
  auto send = [call, &client, op = original, removing = client.files().handles().removing(),
               answer = std::move(answer)](std::vector<InodeId> open) mutable {
    op.keepOpen = std::move(open);
    auto replied = [&client, op, removing, answer = std::move(answer),
                    askedAt = client.inodes().now()](Result<Outcome> outcome) {
      if (!outcome) return answer(outcome.error());
      if constexpr (std::is_same_v<Op, RenameOp>)
        updateCachesAfterRename(client, op, *outcome, askedAt);
      else
        updateCachesAfterUnlink(client, *outcome, askedAt);
      answer(Done{});
    };
    execute(call, call->identity(), std::move(op), std::move(replied));
  };
  withOpenInodes(client, parent, name, std::move(send));
}

}  // namespace

void lookup(const CallPtr& call, InodeId directory, std::string name, Answer<Entry> answer) {
  auto& abandoned = call->client().abandonedChanges();
  if (!abandoned.anyMetadata())
    return lookupNow(call, directory, std::move(name), std::move(answer));
  // An abandoned mutation may still change this name or its inode.
  auto found = [=, &abandoned](Result<Entry> entry) {
    if (!entry || !entry->inode) return answer(std::move(entry));
    const Subjects inode{{Subject::Part::kAttributes, entry->inode->id}};
    if (!abandoned.concerns(inode)) return answer(std::move(entry));
    call->client().inodes().dropIfUnused(entry->inode->id);
    abandoned.after(inode, [=] { lookup(call, directory, name, answer); });
  };
  abandoned.after({{Subject::Part::kEntry, directory, name}}, [=] {
    if (call->hasGivenUp()) return answer(Errno(EINTR));
    lookupNow(call, directory, name, found);
  });
}

void makeNode(const CallPtr& call, CreateOp op, Answer<Entry> answer) {
  auto& client = call->client();
  ToldName name{op.parent, op.name};
  auto replied = [&client, name, target = op.target, askedAt = client.inodes().now(),
                  answer = std::move(answer)](Result<Outcome> outcome) mutable {
    if (!outcome) return answer(outcome.error());
    auto& inodes = client.inodes();
    auto inode = inodes.obtain(outcome->node->attributes.inode);
    auto taken = inodes.takeChange(*inode, *outcome->node, askedAt);
    inodes.setParent(*inode, name.directory);
    if (outcome->keepNames) inodes.entries().putEmpty(inode->id, askedAt);
    if (outcome->local && !target.empty()) {
      const MutexLock lock(inode->mutex);
      inode->linkTarget = inodes.sharedValues().share(target);
    }
    auto* dirops = client.mds().asyncDirops();
    if (outcome->keepNames && !outcome->local && dirops != nullptr && dirops->writesBehind())
      dirops->noteMade(inode->id);
    answer(Entry{std::move(inode), taken, std::move(name)});
  };
  executeCreate(call, std::move(op), std::move(replied));
}

void link(const CallPtr& call, const LinkOp& op, Answer<Entry> answer) {
  auto& client = call->client();
  auto replied = [&client, op, askedAt = client.inodes().now(),
                  answer = std::move(answer)](Result<Outcome> outcome) {
    if (!outcome) return answer(outcome.error());
    if (!outcome->node) return answer(Errno(EIO));
    auto inode = client.inodes().obtain(outcome->node->attributes.inode);
    ToldName name{op.parent, op.name};
    auto taken = client.inodes().takeChange(*inode, *outcome->node, askedAt);
    if (taken.current) return answer(Entry{inode, taken, name});
    answerWithNewest(client, inode, name, answer);
  };
  prepareLink(call, op, [call, op, replied = std::move(replied)](Status ready) {
    if (!ready) return replied(ready.error());
    execute(call, call->identity(), op, replied);
  });
}

void unlink(const CallPtr& call, const UnlinkOp& op, Answer<Done> answer) {
  removeEntry(call, op.parent, op.name, op, std::move(answer));
}

void rmdir(const CallPtr& call, const RmdirOp& op, Answer<Done> answer) {
  removeEntry(call, op.parent, op.name, op, std::move(answer));
}

void rename(const CallPtr& call, const RenameOp& op, Answer<Done> answer) {
  prepareRename(call, op, [call, op, answer = std::move(answer)](Status ready) {
    if (!ready) return answer(ready);
    removeEntry(call, op.newParent, op.newName, op, [call, op, answer](Status renamed) {
      noteRenameResult(*call, op, renamed);
      answer(renamed);
    });
  });
}

void readlink(const CallPtr& call, InodeId id, Answer<std::string> answer) {
  auto& client = call->client();
  auto inode = client.inodes().obtain(id);
  MutexLock lock(inode->mutex);
  // The target never changes, but without a delegation the symlink may be gone.
  const bool valid = inode->isCached() && client.coherence().mayCache();
  const auto cached = valid ? inode->linkTarget : nullptr;
  lock.unlock();
  if (cached) {
    client.accessTimes().read(inode);
    return answer(*cached);
  }
  client.mds().readlink(id,
                        [&client, inode, answer = std::move(answer)](Result<std::string> target) {
                          if (!target) return answer(target.error());
                          client.accessTimes().read(inode);
                          {
                            const MutexLock inner(inode->mutex);
                            inode->linkTarget = client.inodes().sharedValues().share(*target);
                          }
                          answer(std::move(target));
                        });
}

}  // namespace trainfs::client::ops
