#include "client/ops/loss_checks.h"

#include <sys/stat.h>

#include <cerrno>
#include <optional>
#include <utility>
#include <variant>

#include "client/cache/loss_view.h"

namespace trainfs::client::ops {
namespace {

// After a lost unlink or create, the name leads to an older inode, or to one of another client.
// Returns the directory below which to look for such a name, if any.
InodeId scopeOfLostNames(Inodes& inodes, Inode& inode) {
  if (inodes.lossLedger().isEmpty() || inode.id == inodes.root()) return kNoInode;
  return LossView(inode).scopeOfLostNames(inodes.lossLedger(), inodes.root());
}

// Fails once if the caller tries another way to the name that it was refused.
template <typename Matches>
Status checkFallback(CallContext& call, Matches matches) {
  LossLedger& ledger = call.client().inodes().lossLedger();
  if (!ledger.hasRefusedTargets()) return Done{};
  const auto target = ledger.refusedTargetOf(call.processId());
  if (!target || !matches(*target)) return Done{};
  ledger.dropRefusedTarget(call.processId());
  return Errno(EIO);
}

// The name that the mutation takes from a file, if it may be the last after a lost link.
std::optional<EntryName> nameAtRisk(const LossLedger& ledger, const Operation& op) {
  if (!ledger.mayHaveLostLinks()) return std::nullopt;
  if (const auto* unlink = std::get_if<UnlinkOp>(&op))
    return EntryName{unlink->parent, unlink->name};
  const auto* rename = std::get_if<RenameOp>(&op);
  if (rename == nullptr || rename->exchange || rename->noReplace) return std::nullopt;
  return EntryName{rename->newParent, rename->newName};
}

Status checkRemovalOf(CallContext& call, InodeId file) {
  if (call.isKilled()) return Errno(EINTR);
  if (call.client().inodes().lossLedger().refusesRemovalOf(file)) return Errno(EIO);
  return Done{};
}

Status takeSyncErrors(CallContext& call, Inode& inode, const Losses::Mark& mark,
                      const std::vector<InodeName>& names) {
  LossLedger& ledger = call.client().inodes().lossLedger();
  if (ledger.isEmpty() ? call.hasGivenUp() : call.isKilled()) return Errno(EINTR);
  bool isLost = !ledger.isEmpty() && ledger.refusesSyncOf(inode.id, call.process());
  for (const InodeName& name : names)
    isLost |= ledger.refusesSyncOf({name.parent, name.name}, call.process());
  const Status status = LossView(inode).take(mark);
  return status && isLost ? Errno(EIO) : status;
}

void noteRepairs(LossLedger& ledger, const Operation& operation, const Outcome& outcome,
                 uint64_t before) {
  const auto* create = std::get_if<CreateOp>(&operation);
  const bool makesDirectory = create != nullptr && S_ISDIR(create->mode) && outcome.node;
  const InodeId made = makesDirectory ? outcome.node->attributes.inode : kNoInode;
  const Footprint footprint = footprintOf(operation);
  for (const auto& entry : footprint.entries())
    ledger.noteEntryChanged({entry.directory, entry.name()}, made, before);
  if (const auto* link = std::get_if<LinkOp>(&operation)) ledger.noteLinked(link->inode);
  // The reply to a rename does not say whether the replaced inode has other links.
  const bool isLinked = outcome.node && outcome.node->attributes.links != 0;
  if (!std::holds_alternative<RenameOp>(operation) && !isLinked)
    ledger.noteRemoved(outcome.removed);
}

}  // namespace

Status checkChangeIn(CallContext& call, const std::vector<InodeId>& directories) {
  LossLedger& ledger = call.client().inodes().lossLedger();
  if (ledger.isEmpty() || directories.empty()) return Done{};
  const CallingProcess caller = call.process();
  Status status = Done{};
  for (const InodeId directory : directories) {
    if (!ledger.isDue(directory, caller)) continue;
    if (call.isKilled()) return Errno(EINTR);
    if (ledger.refusesChangeIn(directory, caller)) status = Errno(EIO);
  }
  return status;
}

Status checkMutation(CallContext& call, const Operation& op,
                     const std::vector<InodeId>& directories) {
  if (const Status whole = checkChangeIn(call, directories); !whole) return whole;
  Inodes& inodes = call.client().inodes();
  const auto name = nameAtRisk(inodes.lossLedger(), op);
  if (const auto entry = name ? inodes.entries().find(*name) : std::nullopt)
    if (const Status whole = checkRemovalOf(call, entry->target.inode); !whole) return whole;
  return checkFallback(call, [&](const LossLedger::RefusedTarget& target) {
    if (const auto* create = std::get_if<CreateOp>(&op))
      return create->parent == target.directory && create->name == target.name;
    const auto* rename = std::get_if<RenameOp>(&op);
    return target.wasLink && rename != nullptr && rename->newParent == target.directory &&
           rename->newName == target.name;
  });
}

Task<Status> checkRemoval(CallContext& call, const Operation& op) {
  Client& client = call.client();
  const auto name = nameAtRisk(client.inodes().lossLedger(), op);
  if (!name) co_return Done{};
  const auto found = co_await awaitCallback<Result<LookedUp>>([&](auto done) {
    client.mds().lookup(name->directory, std::string(name->name), std::move(done));
  });
  if (!found) co_return found.errnoOrZero() == ENOENT ? Status(Done{}) : found.error();
  co_return found->node ? checkRemovalOf(call, found->node->attributes.inode) : Status(Done{});
}

// A lock file that was lost may have protected the file. A plain open must not fail for that:
// programs such as Python's zipfile would then open the file again with O_TRUNC.
Status checkTruncation(CallContext& call, InodeId file) {
  Inodes& inodes = call.client().inodes();
  if (inodes.lossLedger().isEmpty() && !inodes.lossLedger().hasRefusedTargets()) return Done{};
  if (const Status whole = checkChangeIn(call, {inodes.parentOf(file)}); !whole) return whole;
  return checkFallback(call, [&](const LossLedger::RefusedTarget& target) {
    const auto found = inodes.entries().find({target.directory, target.name});
    return found ? found->target.inode == file : inodes.parentOf(file) == target.directory;
  });
}

void noteRenameResult(CallContext& call, const RenameOp& op, Status result) {
  LossLedger& ledger = call.client().inodes().lossLedger();
  if (result.errnoOrZero() == EIO)
    ledger.noteRefusedTarget(call.processId(), {op.newParent, op.newName}, /*wasLink=*/false);
  else if (result && ledger.hasRefusedTargets())
    ledger.dropRefusedTarget(call.processId());
}

void checkSync(const CallPtr& call, const InodePtr& inode, Losses::Mark mark, Status synced,
               Answer<Done> answer) {
  auto finish = [call, inode, synced, mark = std::move(mark),
                 answer = std::move(answer)](const Result<NamesPage>& page) {
    // The caller cannot have changed a name that its key may not see.
    const int error = page.errnoOrZero();
    if (error != 0 && error != EACCES && !isGone(error)) return answer(page.error());
    const Status whole =
        takeSyncErrors(*call, *inode, mark, page ? page->names : std::vector<InodeName>());
    answer(synced ? whole : synced);
  };
  Client& client = call->client();
  const InodeId scope = scopeOfLostNames(client.inodes(), *inode);
  if (scope == kNoInode) return finish(NamesPage{});
  client.mds().names(inode->id, scope, {}, std::move(finish));
}

std::function<void(const Outcome&)> watchRepairs(LossLedger& ledger, const Operation& op) {
  if (ledger.isEmpty()) return nullptr;
  return [&ledger, op, before = ledger.count()](const Outcome& outcome) {
    noteRepairs(ledger, op, outcome, before);
  };
}

}  // namespace trainfs::client::ops
