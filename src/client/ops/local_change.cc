#include "client/ops/local_change.h"

#include <linux/fs.h>
#include <sys/stat.h>

#include <algorithm>
#include <mutex>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "client/cache/attribute_view.h"
#include "client/dirops/async_dirops.h"
#include "client/ops/local_rights.h"
#include "protocol/new_attributes.h"
#include "trainfs/base/clock_skew.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::client::ops {

namespace {

using ChangeKind = BatchedChange::Kind;

// A mutation of a kind that can be local.
struct LocalCandidate {
  ChangeKind kind;
  InodeId directory;
  const std::string& name;
  const CreateOp* create = nullptr;
  InodeId meant = kNoInode;  // see RmdirOp
};

// A file must be created with open(2), and nothing may have special mode bits.
std::optional<ChangeKind> kindOfCreate(const CreateOp& op) {
  const uint32_t type = op.mode & ~uint32_t{ACCESSPERMS};
  if (type == S_IFREG && !op.unnamed && op.opening != Opening::kNot) return ChangeKind::kCreate;
  if (type == S_IFDIR && op.mdt == kAnyMdt && op.name != kSnapshotsName) return ChangeKind::kMkdir;
  if (type == S_IFLNK && !op.target.empty() && op.target.find('\0') == std::string::npos)
    return ChangeKind::kSymlink;
  return std::nullopt;
}

std::optional<LocalCandidate> candidateOf(const Operation& op) {
  if (const auto* create = std::get_if<CreateOp>(&op))
    if (const auto kind = kindOfCreate(*create))
      return LocalCandidate{*kind, create->parent, create->name, create};
  if (const auto* unlink = std::get_if<UnlinkOp>(&op))
    return LocalCandidate{ChangeKind::kUnlink, unlink->parent, unlink->name};
  if (const auto* rmdir = std::get_if<RmdirOp>(&op))
    return LocalCandidate{ChangeKind::kRmdir, rmdir->parent, rmdir->name, nullptr, rmdir->meant};
  return std::nullopt;
}

// By the last known attributes, which suffice to decide whether a hold is worth a request.
bool couldChangeEntries(Client& client, const LocalRights& rights, InodeId id) {
  if (!client.key().hasPermissionsChecked()) return true;
  const auto directory = client.inodes().find(id);
  if (!directory) return false;
  return rights.mayChangeEntries(AttributeView(*directory).lastKnown());
}

}  // namespace

std::optional<LocalChange> LocalChange::plan(Client& client, const Identity& identity,
                                             const Operation& op) {
  AsyncDirops* dirops = client.mds().asyncDirops();
  const auto candidate = candidateOf(op);
  if (dirops == nullptr || !candidate) return std::nullopt;
  BatchedChange change{.kind = candidate->kind, .directory = candidate->directory};
  const bool allKinds = change.needsWriteBehind() || client.key().hasPermissionsChecked();
  LocalChange local(client, dirops->ticketFor(change.directory, allKinds));
  local.failures_ = dirops->queue().failures();
  // The kernel's lock on the directory no longer keeps an abandoned mutation apart from this one.
  if (local.ticket_ == 0 || !client.coherence().mayCache() ||
      client.abandonedChanges().anyMetadata())
    return std::nullopt;
  auto held = readHeldDirectory(client, change.directory);
  if (!held) return std::nullopt;
  local.directory_ = *std::move(held);
  const Attributes& directory = local.directory_.attributes;
  const LocalRights rights(client.key(), identity);
  if (!rights.mayChangeEntries(directory) || (allKinds && (directory.flags & kUncharged) != 0))
    return std::nullopt;
  change.name = candidate->name;
  change.uid = rights.identity().uid;
  change.gid = rights.identity().gid;
  change.removal = identity.removal;
  local.change_ = std::move(change);
  const bool planned = candidate->create != nullptr ? local.planCreate(*candidate->create)
                                                    : local.planRemoval(candidate->name);
  if (!planned || candidate->name.size() > kNameBytesMax || !RecordedChange::fits(local.change_))
    return std::nullopt;
  if (candidate->meant != kNoInode && candidate->meant != local.change_.inode) return std::nullopt;
  return local;
}

std::optional<Node> readHeldDirectory(Client& client, InodeId id) {
  const auto inode = client.inodes().find(id);
  Node node;
  if (!inode || !AttributeView(*inode).copyTo(node) || node.attributes.links == 0 ||
      (node.attributes.flags & kFlagsAgainstHolds) != 0)
    return std::nullopt;
  return node;
}

bool LocalChange::planCreate(const CreateOp& op) {
  const auto entry = client_.inodes().entries().find({op.parent, op.name});
  if (!entry || entry->target.inode != kNoInode ||
      (directory_.attributes.acls & kHasDefaultAcl) != 0)
    return false;
  change_.permissions = op.mode & ACCESSPERMS & ~op.umask;
  change_.writing = op.opening == Opening::kWriting;
  if (change_.kind == ChangeKind::kSymlink) change_.target = op.target;
  return change_.kind != ChangeKind::kMkdir || directory_.attributes.links < kLinksMax;
}

// Only the hold of a directory keeps other clients from adding an entry to it.
bool LocalChange::planRemoval(const std::string& name) {
  auto& inodes = client_.inodes();
  const auto entry = inodes.entries().find({change_.directory, name});
  if (!entry || entry->target.inode == kNoInode ||
      !onSameMdt(entry->target.inode, change_.directory))
    return false;
  change_.inode = entry->target.inode;
  if (change_.kind == ChangeKind::kRmdir) {
    victimTicket_ = client_.mds().asyncDirops()->ticketFor(change_.inode, /*allKinds=*/true);
    if (victimTicket_ == 0 || name == kSnapshotsName ||
        !inodes.entries().isKnownEmpty(change_.inode))
      return false;
  }
  const auto victim = findPlainVictim(inodes, change_.inode, change_.directory);
  if (!victim) return false;
  if (change_.kind == ChangeKind::kRmdir)
    return S_ISDIR(victim->mode) && (victim->flags & kInodeMarks) == 0;
  const bool allKinds = client_.mds().asyncDirops()->ticketFor(change_.directory, true) != 0;
  return (S_ISREG(victim->mode) || (S_ISLNK(victim->mode) && allKinds)) && victim->links == 1;
}

// An open inode would live on, and its handles need the attributes from the MDS's reply.
std::optional<Attributes> findPlainVictim(Inodes& inodes, InodeId id, InodeId directory) {
  auto inode = inodes.findCached(id);
  if (!inode) return std::nullopt;
  const auto state = AttributeView(*inode).snapshot();
  inode.reset();
  inodes.dropIfUnused(id);
  if (!state.isCached || state.lease != directory || state.hasHandles ||
      (state.attributes.flags & (FS_IMMUTABLE_FL | FS_APPEND_FL)) != 0)
    return std::nullopt;
  return state.attributes;
}

std::optional<Outcome> LocalChange::run() {
  if (change_.makesInode()) return create();
  AsyncDirops& dirops = *client_.mds().asyncDirops();
  const auto time = change_.kind == ChangeKind::kRmdir
                        ? dirops.rmdir(ticket_, victimTicket_, change_)
                        : dirops.unlink(ticket_, failures_, change_);
  if (!time) return std::nullopt;
  return Outcome{.removed = change_.inode, .directories = {touchedDirectory(*time)}, .local = true};
}

std::optional<Outcome> LocalChange::create() {
  auto isUsable = [this](const Layout& layout) {
    return !layout.components.empty() &&
           std::ranges::none_of(layout.components.front().chains, [this](ChainId chain) {
             return client_.data().isDown(change_.directory.birthMdt(), chain);
           });
  };
  const auto created = client_.mds().asyncDirops()->create(ticket_, change_, isUsable);
  if (!created) return std::nullopt;
  const Attributes& parent = directory_.attributes;
  const InodeRequest request{.inode = created->inode,
                             .mode = change_.mode(),
                             .uid = change_.uid,
                             .gid = change_.gid,
                             .targetBytes = change_.target.size(),
                             .time = created->time};
  Node node{.attributes = newInodeAttributes(request, parent), .lease = parent.inode};
  node.attributes.flags &= ~uint32_t{kUncharged};  // the MDS decides whether the inode keeps it
  if (change_.kind == ChangeKind::kCreate) {
    node.layout = created->layout;
    node.room = created->room;
  }
  return Outcome{.node = std::move(node),
                 .keepName = true,
                 .keepNames = change_.kind == ChangeKind::kMkdir,
                 .directories = {touchedDirectory(created->time)},
                 .local = true};
}

Node touchDirectory(Node directory, Time time) {
  Attributes& times = directory.attributes;
  if (isFarAhead(times.ctime, time)) times.ctime = time;
  times.mtime = times.ctime = std::max(times.ctime, time);
  return directory;
}

Node LocalChange::touchedDirectory(Time time) const {
  Node node = touchDirectory(directory_, time);
  if (change_.kind == ChangeKind::kMkdir) ++node.attributes.links;
  if (change_.kind == ChangeKind::kRmdir) --node.attributes.links;
  return node;
}

void awaitHold(Client& client, const Identity& caller, InodeId directory, bool creates,
               std::function<void()> next) {
  AsyncDirops& dirops = *client.mds().asyncDirops();
  const LocalRights rights(client.key(), caller);
  if (!couldChangeEntries(client, rights, directory)) return next();
  dirops.noteUse(directory, client.inodes().parentOf(directory),
                 creates ? &rights.identity() : nullptr);
  dirops.afterRequest(directory, creates, std::move(next));
}

void prepareLocalChange(Client& client, const Identity& identity, const Operation& op,
                        std::function<void()> next) {
  AsyncDirops* dirops = client.mds().asyncDirops();
  const auto candidate = candidateOf(op);
  if (dirops == nullptr || !candidate || !dirops->writesBehind()) return next();
  const InodeId directory = candidate->directory;
  if (candidate->kind != ChangeKind::kRmdir)
    return awaitHold(client, identity, directory, candidate->create != nullptr, std::move(next));
  dirops->noteRmdir();
  const auto entry = client.inodes().entries().find({directory, candidate->name});
  const InodeId victim = entry ? entry->target.inode : kNoInode;
  awaitHold(client, identity, directory, false, [dirops, victim, next = std::move(next)] {
    dirops->afterRequest(victim, false, next);
  });
}

void noteSynchronous(Client& client, const Identity& identity, const Operation& op) {
  AsyncDirops* dirops = client.mds().asyncDirops();
  const auto candidate = candidateOf(op);
  if (dirops == nullptr || !candidate || !dirops->isOn() || dirops->writesBehind() ||
      client.key().hasPermissionsChecked())
    return;
  if (candidate->kind == ChangeKind::kCreate)
    dirops->noteUse(candidate->directory, kNoInode, &identity);
  if (candidate->kind == ChangeKind::kUnlink)
    dirops->noteUse(candidate->directory, kNoInode, nullptr);
}

// With a key that only squashes root, the directory's owner stands for the unknown caller.
void noteDirectoryOpened(Client& client, Inode& directory) {
  AsyncDirops* dirops = client.mds().asyncDirops();
  if (dirops == nullptr || !dirops->writesBehind() || !dirops->isRemovingTree()) return;
  const auto state = AttributeView(directory).snapshot();
  const LocalRights rights(client.key(),
                           {.uid = state.attributes.uid, .gid = state.attributes.gid});
  if (rights.mayChangeEntries(state.attributes)) dirops->expectRemoval(directory.id, state.parent);
}

void noteListed(Client& client, const DirPage& page, Instant askedAt) {
  if (!client.mds().writesBehind() || !page.whole || !page.keepNames) return;
  auto& entries = client.inodes().entries();
  if (page.isEmpty()) return entries.putEmpty(page.directory, askedAt);
  if (!page.names.empty()) return;
  std::vector<std::string_view> names;
  names.reserve(page.entries.size());
  for (const auto& entry : page.entries) names.emplace_back(entry.name);
  entries.putComplete(page.directory, names, askedAt);
}

}  // namespace trainfs::client::ops
