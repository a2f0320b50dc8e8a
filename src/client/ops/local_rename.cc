#include "client/ops/local_rename.h"

#include <linux/fs.h>
#include <sys/stat.h>

#include <type_traits>
#include <utility>

#include "client/cache/attribute_view.h"
#include "client/ops/local_change.h"
#include "client/ops/local_rights.h"
#include "client/ops/rename_order.h"

namespace trainfs::client::ops {

namespace {

bool isPlainFile(const Attributes& inode, uint32_t links) {
  return (S_ISREG(inode.mode) || S_ISLNK(inode.mode)) && inode.links == links &&
         (inode.flags & (FS_IMMUTABLE_FL | FS_APPEND_FL | kInodeMarks)) == 0;
}

// Otherwise the MDS replies EXDEV.
bool admitsProjectOf(const Attributes& file, const Attributes& directory) {
  return (directory.flags & FS_PROJINHERIT_FL) == 0 || directory.project == file.project;
}

bool isQueueable(const RenameOp& op) {
  return !op.exchange && !op.whiteout;
}

// A directory's rename asks for no hold. Unless the client has the entry, it cannot be local.
std::vector<InodeId> holdsWantedFor(Inodes& inodes, const RenameOp& op) {
  const auto entry = inodes.entries().find({op.parent, op.name});
  const auto moved = entry ? inodes.find(entry->target.inode) : nullptr;
  if (!isQueueable(op) || !moved || !onSameMdt(op.parent, op.newParent) ||
      !isPlainFile(AttributeView(*moved).lastKnown(), 1))
    return {};
  if (op.parent == op.newParent) return {op.parent};
  return {op.parent, op.newParent};
}

// A hold of the file's directory would cost other clients their caches of a tree that `cp -l` only
// reads.
std::vector<InodeId> holdsWantedFor(Inodes& inodes, const LinkOp& op, AsyncDirops& dirops) {
  const InodeId from = inodes.parentOf(op.inode);
  if (from != op.parent && dirops.ticketFor(from) == 0) return {};
  return {op.parent};
}

}  // namespace

template <typename Op>
Task<LocalRename::Attempt> LocalRename::attempt(const Op& op) {
  AsyncDirops* dirops = client_.mds().asyncDirops();
  if (dirops == nullptr || !dirops->queuesRenames()) co_return std::nullopt;
  std::vector<InodeId> wanted;
  if constexpr (std::is_same_v<Op, RenameOp>) wanted = holdsWantedFor(client_.inodes(), op);
  if constexpr (std::is_same_v<Op, LinkOp>) wanted = holdsWantedFor(client_.inodes(), op, *dirops);
  for (const InodeId directory : wanted)
    co_await awaitCallback([&](auto done) {
      awaitHold(client_, call_->identity(), directory, /*creates=*/false, std::move(done));
    });

  // The first plan only shows whether the wait for the data is worth it.
  const auto first = plan(op);
  if (!first) co_return std::nullopt;
  const InodePtr file = first->file;
  if constexpr (!std::is_same_v<Op, UnlinkOp>)
    if (const Status whole = co_await prepareQueued(*call_, op, file->id); !whole)
      co_return whole.error();

  const Operation operation = op;
  if (const Status begun = co_await mutation_.begin(operation); !begun) co_return begun.error();
  std::optional<FileHandles::Removal> removal;
  if (first->change.replaced != kNoInode) removal.emplace(client_.files().handles());
  const Instant askedAt = client_.inodes().now();
  auto last = plan(op);
  if (!last || last->file != file || last->change.replaced != first->change.replaced)
    co_return std::nullopt;
  last->tickets.failures = first->tickets.failures;
  const auto outcome = mutation_.runLocally(operation, askedAt, [&] { return queue(*last); });
  if (!outcome) co_return std::nullopt;
  if (!*outcome) co_return outcome->error();
  co_return updateCaches(*file, **outcome, askedAt);
}

template Task<LocalRename::Attempt> LocalRename::attempt(const RenameOp& op);
template Task<LocalRename::Attempt> LocalRename::attempt(const LinkOp& op);
template Task<LocalRename::Attempt> LocalRename::attempt(const UnlinkOp& op);

// ---- whether it can be local ----

// Every error is left to the MDS.
std::optional<LocalRename::Plan> LocalRename::plan(const RenameOp& op) {
  if (!isQueueable(op)) return std::nullopt;
  auto planned = begin({.kind = BatchedChange::Kind::kRename,
                        .directory = op.parent,
                        .name = op.name,
                        .otherDirectory = op.newParent,
                        .newName = op.newName});
  if (!planned) return std::nullopt;
  const auto moved = findEntry(op.parent, op.name);
  const auto replaced = findEntry(op.newParent, op.newName);
  if (!moved || !replaced || moved == replaced || !readFile(*planned, *moved, 1) ||
      planned->node.lease != op.parent || (op.meant != kNoInode && op.meant != replaced))
    return std::nullopt;
  if (op.parent != op.newParent &&
      !admitsProjectOf(planned->node.attributes, planned->directories.back().attributes))
    return std::nullopt;
  planned->node.lease = op.newParent;
  if (replaced == kNoInode) return planned;
  const auto victim = findPlainVictim(client_.inodes(), *replaced, op.newParent);
  if (op.noReplace || !victim || !isPlainFile(*victim, 1)) return std::nullopt;
  planned->change.replaced = *replaced;
  return planned;
}

std::optional<LocalRename::Plan> LocalRename::plan(const LinkOp& op) {
  const auto file = client_.inodes().find(op.inode);
  if (!file) return std::nullopt;
  const InodeId from = AttributeView(*file).coveringDirectory();
  auto planned = begin({.kind = BatchedChange::Kind::kLink,
                        .directory = op.parent,
                        .name = op.name,
                        .otherDirectory = from});
  if (!planned || findEntry(op.parent, op.name) != kNoInode || !readFile(*planned, op.inode, 1) ||
      planned->node.lease != from)
    return std::nullopt;
  Attributes& attributes = planned->node.attributes;
  if (!admitsProjectOf(attributes, planned->directories.front().attributes) ||
      !LocalRights(client_.key(), call_->identity()).maySet(attributes, attributes))
    return std::nullopt;
  ++attributes.links;
  return planned;
}

// Other clients may cache a file by any of its names, so the client must hold both directories.
std::optional<LocalRename::Plan> LocalRename::plan(const UnlinkOp& op) {
  AsyncDirops& dirops = *client_.mds().asyncDirops();
  const InodeId id = findEntry(op.parent, op.name).value_or(kNoInode);
  const InodeId other = dirops.otherDirectoryOf(id, op.parent);
  if (other == kNoInode) return std::nullopt;
  auto planned = begin({.kind = BatchedChange::Kind::kUnlinkExtra,
                        .directory = op.parent,
                        .name = op.name,
                        .otherDirectory = other});
  // These were read before the tickets.
  if (!planned || findEntry(op.parent, op.name) != id ||
      dirops.otherDirectoryOf(id, op.parent) != other || !readFile(*planned, id, 2))
    return std::nullopt;
  --planned->node.attributes.links;
  planned->node.lease = other;
  return planned;
}

// Takes the tickets, and reads the directories whose entries change.
std::optional<LocalRename::Plan> LocalRename::begin(BatchedChange change) {
  AsyncDirops& dirops = *client_.mds().asyncDirops();
  Plan plan{.tickets = {dirops.ticketFor(change.directory, /*allKinds=*/true),
                        dirops.ticketFor(change.otherDirectory, /*allKinds=*/true),
                        dirops.queue().failures()}};
  // The kernel's locks no longer keep an abandoned mutation apart from this one.
  if (plan.tickets.ticket == 0 || plan.tickets.ofOther == 0 ||
      !onSameMdt(change.directory, change.otherDirectory) || !RecordedChange::fits(change) ||
      !client_.coherence().mayCache() || client_.abandonedChanges().anyMetadata())
    return std::nullopt;
  const LocalRights rights(client_.key(), call_->identity());
  std::vector ids{change.directory};
  if (change.kind == BatchedChange::Kind::kRename && change.otherDirectory != change.directory)
    ids.push_back(change.otherDirectory);
  for (const InodeId id : ids) {
    auto directory = readHeldDirectory(client_, id);
    if (!directory || !rights.mayChangeEntries(directory->attributes) ||
        (directory->attributes.flags & kUncharged) != 0)
      return std::nullopt;
    plan.directories.push_back(*std::move(directory));
  }
  change.uid = rights.identity().uid;
  change.gid = rights.identity().gid;
  plan.change = std::move(change);
  return plan;
}

// Nothing: the client does not know, or the name needs the MDS.
std::optional<InodeId> LocalRename::findEntry(InodeId directory, const std::string& name) {
  const auto entry = client_.inodes().entries().find({directory, name});
  if (!entry || name == kSnapshotsName) return std::nullopt;
  const InodeId inode = entry->target.inode;
  return inode == kNoInode || onSameMdt(inode, directory) ? std::optional(inode) : std::nullopt;
}

bool LocalRename::readFile(Plan& plan, InodeId id, uint32_t links) {
  plan.file = client_.inodes().find(id);
  if (!plan.file || !onSameMdt(id, plan.change.directory)) return false;
  AttributeView view(*plan.file);
  const auto basis = view.localChangeBasis(view.coveringDirectory());
  if (!basis || !isPlainFile(basis->attributes, links)) return false;
  plan.change.inode = id;
  plan.node = {.attributes = basis->attributes, .lease = basis->lease};
  return true;
}

// ---- its outcome ----

std::optional<Outcome> LocalRename::queue(Plan& plan) {
  const InodeId replaced = plan.change.replaced;
  if (replaced != kNoInode || plan.change.unlinksFile())
    plan.change.removal = call_->removalNumber();
  const auto time = client_.mds().asyncDirops()->rename(plan.tickets, std::move(plan.change));
  if (!time) return std::nullopt;
  plan.node.attributes.ctime = *time;
  for (Node& directory : plan.directories) directory = touchDirectory(std::move(directory), *time);
  return Outcome{.node = std::move(plan.node),
                 .keepName = true,
                 .removed = replaced,
                 .directories = std::move(plan.directories),
                 .local = true};
}

Inodes::Taken LocalRename::updateCaches(Inode& file, const Outcome& outcome, Instant askedAt) {
  Inodes& inodes = client_.inodes();
  inodes.forgetRemoved(outcome.removed);
  if (outcome.removed != kNoInode) client_.upperCache().invalidatePagesLater(outcome.removed);
  const Node& node = *outcome.node;
  return inodes.takeRename(file, {node.lease, node.attributes.links, node.attributes.ctime},
                           askedAt);
}

}  // namespace trainfs::client::ops
