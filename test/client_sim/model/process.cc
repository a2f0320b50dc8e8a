#include "client_sim/model/process.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cstdio>
#include <cstring>

#include "client_sim/model/call.h"

namespace trainfs::client_sim {
namespace {

using Row = Model::Row;
constexpr const char* kUserXattr = "user.value";
constexpr unsigned kSharedPercent = 20;  // of reads and writes, which use a shared buffer

// The inode's own facts, and its names.
Model::Scope changesOf(InodeId inode) {
  return [inode](const Change& change) {
    return change.fact.inode == inode ||
           (change.fact.kind == Fact::kEntry && change.value == inode.value);
  };
}

}  // namespace

Process::Process(Job& job, Node& node)
    : job_(job), model_(job.model), caller_{node, ++job.lastPid, job.lastPid, job.killPermille} {
  ++node.users;
  node.processes.insert(caller_.pid);
}

Process::~Process() {
  vfs::unpinAll(caller_);
  node().processes.erase(caller_.pid);
  --node().users;
}

// A known gap: an unlink or rename can take an inode out of the delegation under which this node
// caches it. Until the reply arrives, the changes of other nodes then recall nothing.
int Process::whileMoving(std::array<InodeId, 2> inodes, const std::function<int()>& call) {
  auto& movedAt = node().facts().movedAt;
  for (const InodeId inode : inodes) movedAt[inode] = kNever;
  const int error = call();
  for (const InodeId inode : inodes) movedAt[inode] = error == EINTR ? kNever : moment();
  return error;
}

bool Process::isMoving(const Call& call, InodeId inode) {
  return node().facts().movedAt[inode] > call.begunAt;
}

// ---- reading metadata ----

// Other clients can remove the open files of an evicted one.
void Process::observe(const Call& call, const Fact& fact, uint64_t value) {
  if (node().facts().mayHaveLost(0) && node().facts().cluster.servers.isRemoved(fact.inode)) return;
  if (fact.kind != Fact::kEntry && isMoving(call, fact.inode)) return;
  model_.observe(caller_, fact, value, call.begunAt);
}

void Process::observeSize(const Call& call, InodeId inode, uint64_t sizeBytes) {
  trace("%lx has %lu bytes", inode.value, sizeBytes);
  for (size_t cell = 0; cell <= Fact::kCells; ++cell)
    observe(call, {inode, Fact::kReach, cell}, sizeBytes > cell * Fact::kCellBytes ? 1 : 0);
}

std::optional<InodeId> Process::lookup(const Name& name) {
  Call call(*this, "lookup", {name.directory}, name.name);
  Found found;
  if (!call.end(vfs::lookup(caller_, name, found))) return std::nullopt;
  trace("%lx/%s is %lx", name.directory.value, name.name.c_str(), found.inode.value);
  observe(call, Fact::of(name), found.inode.value);
  if (found.inode == kNoInode) return kNoInode;
  observe(call, {found.inode, Fact::kOwner}, found.uid);
  model_.noteName(found.inode, name.directory);
  return found.inode;
}

// Of a removed inode the client returns what it last knew.
void Process::stat(InodeId inode) {
  Call call(*this, "stat", {inode});
  Attributes attributes;
  if (!call.end(vfs::stat(caller_, inode, attributes)) || attributes.links == 0) return;
  if (!isMoving(call, inode)) model_.observeTimes(attributes, call.begunAt);
  observe(call, {inode, Fact::kOwner}, attributes.uid);
  if (S_ISREG(attributes.mode) && !isMoving(call, inode) && !node().facts().mayHaveLost(0))
    model_.observeLinks(attributes, call.begunAt);
  if (!S_ISLNK(attributes.mode)) observe(call, {inode, Fact::kMode}, attributes.mode & 077);
  if (S_ISREG(attributes.mode)) observeSize(call, inode, attributes.sizeBytes);
}

std::map<std::string, InodeId> Process::list(InodeId directory) {
  Call call(*this, "list", {directory});
  std::map<std::string, InodeId> entries;
  if (!call.end(vfs::list(caller_, directory, entries))) return {};
  for (const auto& name : model_.namesEverIn(directory))
    if (!entries.contains(name)) observe(call, Fact::of({directory, name}), 0);
  for (const auto& [name, inode] : entries) observe(call, Fact::of({directory, name}), inode.value);
  return entries;
}

void Process::readlink(InodeId inode, const std::string& expected) {
  Call call(*this, "readlink", {inode});
  std::string target;
  if (call.end(vfs::readlink(caller_, inode, target)) && target != expected)
    fail("stale: the target of %lx is '%s'", inode.value, target.c_str());
}

void Process::getXattr(InodeId inode) {
  Call call(*this, "getxattr", {inode});
  std::string value = "0";
  const int error = vfs::getXattr(caller_, inode, kUserXattr, value);
  if (call.end(error, {ENODATA}) || error == ENODATA)
    observe(call, {inode, Fact::kXattr}, std::stoull(value));
}

// ---- changing entries ----

void Process::endCreation(Call& call, Change& entry, InodeId made, int error) {
  if (error == 0 || error == EEXIST) observe(call, entry.fact, error == 0 ? 0 : kSomeValue);
  if (error == 0) {
    trace("%lx/%s is now %lx", entry.fact.inode.value, entry.fact.name.c_str(), made.value);
    entry.value = made.value;
    model_.noteName(made, entry.fact.inode);
  }
  call.buildsOnEntriesOf(entry.fact.inode);
  call.noteTouched();
}

InodeId Process::makeNode(const Name& name, uint32_t type, uint16_t mdt) {
  if (lookup(name) != kNoInode) return kNoInode;
  Call call(*this, S_ISDIR(type) ? Counted("mkdir") : Counted("symlink"), {name.directory},
            name.name);
  Change& entry = call.change(Fact::of(name), kSomeValue);
  InodeId made;
  const int error = vfs::makeNode(caller_, name, type, mdt, made);
  call.end(error, {EEXIST}, Call::Return::kMaybeQueued);
  endCreation(call, entry, made, error);
  return made;
}

Handle* Process::create(const Name& name) {
  Call call(*this, "create", {name.directory}, name.name);
  Change& entry = call.change(Fact::of(name), kSomeValue);
  Handle* handle = nullptr;
  const int error = vfs::create(caller_, name, handle);
  call.end(error, {EEXIST}, Call::Return::kMaybeQueued);
  endCreation(call, entry, error == 0 ? vfs::inodeOf(*handle) : kNoInode, error);
  return handle;
}

void Process::countQueued(InodeId inode) {
  using Kind = BatchedChange::Kind;
  const auto queued = node().queuedChanges();
  if (queued.empty() || queued.back().inode != inode) return;
  if (queued.back().kind == Kind::kRename) count("queued-rename");
  if (queued.back().replaced != kNoInode) count("queued-replacement");
  if (queued.back().kind == Kind::kLink) count("queued-link");
  if (queued.back().kind == Kind::kUnlinkExtra) count("queued-unlink-of-link");
}

bool Process::link(InodeId inode, const Name& name) {
  if (lookup(name) != kNoInode) return false;
  Call call(*this, "link", {name.directory, inode}, name.name);
  Change& entry = call.change(Fact::of(name), inode.value);
  const int error = vfs::link(caller_, inode, name);
  if (error == 0) countQueued(inode);
  call.end(error, {EEXIST}, Call::Return::kMaybeQueued);
  endCreation(call, entry, inode, error);
  call.mayReport(Row::kChange, model_.changesAround(inode));
  call.publishes(entry, inode,
                 [inode](const Change& change) { return change.fact.inode == inode; });
  return error == 0;
}

bool Process::remove(const Name& name, InodeId inode, bool isDirectory) {
  Call call(*this, isDirectory ? Counted("rmdir") : Counted("unlink"), {name.directory, inode},
            name.name);
  call.change(Fact::of(name), 0);
  const int error =
      whileMoving({inode}, [&] { return vfs::remove(caller_, name, inode, isDirectory); });
  if (error == 0) countQueued(inode);
  const bool isKnown =
      model_.possibleValues(Fact::of(name), call.begunAt, caller_.pid) == std::vector{inode.value};
  call.end(error, {ENOENT, ENOTEMPTY, isKnown ? ENOENT : ESTALE}, Call::Return::kMaybeQueued);
  if (error == 0 || error == ENOENT) observe(call, Fact::of(name), error == 0 ? kSomeValue : 0);
  if (error == ENOTEMPTY && model_.isCertainlyEmpty(inode, call.begunAt))
    fail("no cause: rmdir fails with ENOTEMPTY, inode %lx", inode.value);
  if (error == 0)
    for (const auto& each : model_.namesEverIn(inode)) observe(call, Fact::of({inode, each}), 0);
  call.buildsOnEntriesOf(name.directory);
  call.noteTouched();
  return error == 0;
}

// After a loss or an abandoned call, the names may lead to other inodes than at their lookup.
bool Process::rename(const Name& from, const Name& to, unsigned flags) {
  const bool exchanges = flags == RENAME_EXCHANGE, noReplace = flags == RENAME_NOREPLACE;
  const InodeId moved = lookup(from).value_or(kNoInode);
  const auto replaced = lookup(to);
  if (moved == kNoInode || !replaced || moved == replaced || (exchanges && replaced == kNoInode) ||
      (noReplace && replaced != kNoInode))
    return false;
  Call call(*this, exchanges ? Counted("exchange") : Counted("rename"),
            {from.directory, to.directory, *replaced, moved}, from.name + " to " + to.name);
  Change& source = call.change(Fact::of(from), kSomeValue);
  Change& target = call.change(Fact::of(to), kSomeValue);
  const int error = whileMoving({moved, *replaced}, [&] {
    return vfs::rename(caller_, {from, to}, {moved, *replaced}, flags);
  });
  if (error == 0) countQueued(moved);
  const bool isKnown =
      model_.possibleValues(source.fact, call.begunAt, caller_.pid) == std::vector{moved.value} &&
      model_.possibleValues(target.fact, call.begunAt, caller_.pid) == std::vector{replaced->value};
  const bool mayQueue = !exchanges && from.name[0] != 'd';  // those are directories
  call.end(error, {ENOENT, ENOTEMPTY, noReplace ? EEXIST : ENOENT},
           mayQueue ? Call::Return::kMaybeQueued : Call::Return::kWhenStored);
  if (noReplace && (error == 0 || error == EEXIST))
    observe(call, target.fact, error == 0 ? 0 : kSomeValue);
  isCopyRefused_ |= error == EIO;
  // A rename that takes effect later moves whatever has the name by then.
  if (isKnown && source.state != Change::State::kInDoubt) {
    source.value = exchanges ? replaced->value : 0;
    target.value = moved.value;
  }
  if (isKnown) {
    if ((error == ENOENT && !call.namesRemovedInode()) ||
        (error == ENOTEMPTY && model_.isCertainlyEmpty(*replaced, call.begunAt)))
      fail("no cause: rename fails with %s, inode %lx", strerrorname_np(error), moved.value);
  }
  model_.noteName(moved, to.directory);
  if (exchanges) model_.noteName(*replaced, from.directory);
  call.buildsOnEntriesOf(from.directory);
  call.buildsOnEntriesOf(to.directory);
  Servers& servers = node().facts().cluster.servers;
  // A rename fails for the inode that has the old name on the MDS, whichever one the caller saw.
  if (const auto named = servers.entry(from.directory, from.name); !isKnown && named)
    call.mayReport(Row::kRename, [&](const Change& change) {
      return model_.isAtOrBelow(change.fact.inode, *named);
    });
  const auto stored = servers.entry(to.directory, to.name);
  if (error == 0 && !isKnown && (!stored || *stored != moved)) return true;
  call.publishes(target, moved, [=, &model = model_](const Change& change) {
    return model.isAtOrBelow(change.fact.inode, moved) ||
           (exchanges && change.fact.inode == replaced);
  });
  call.noteTouched();
  return error == 0;
}

// ---- changing attributes ----

void Process::setAttribute(Counted kind, Fact::Kind fact, uint64_t value, const SetAttrOp& op) {
  Call call(*this, kind, {op.inode});
  call.change({op.inode, fact}, value);
  call.end(vfs::setAttributes(caller_, op), {}, Call::Return::kMaybeQueued);
  call.noteTouched();
}

void Process::chmod(InodeId inode) {
  const uint32_t bits = ++job_.lastValue & 077;
  setAttribute("chmod", Fact::kMode, bits,
               {.inode = inode, .mask = kSetMode, .mode = S_IRWXU | bits});
}

void Process::chown(InodeId inode) {
  const uint32_t uid = ++job_.lastValue;
  setAttribute("chown", Fact::kOwner, uid, {.inode = inode, .mask = kSetUid, .uid = uid});
}

void Process::truncate(InodeId inode, size_t cells) {
  Call call(*this, "truncate", {inode}, std::to_string(cells));
  for (size_t cell = 0; cell < Fact::kCells; ++cell) {
    call.change({inode, Fact::kReach, cell}, cell < cells ? 1 : 0);
    if (cell >= cells) call.change({inode, Fact::kCell, cell}, 0);
  }
  call.end(vfs::setAttributes(
      caller_, {.inode = inode, .mask = kSetSize, .sizeBytes = cells * Fact::kCellBytes}));
  call.mayReport(Row::kChange, model_.changesAround(inode));
}

void Process::setXattr(InodeId inode, bool removes) {
  Call call(*this, removes ? Counted("removexattr") : Counted("setxattr"), {inode});
  const Change& change = call.change({inode, Fact::kXattr}, removes ? 0 : ++job_.lastValue);
  const int error =
      vfs::setXattr(caller_, inode, kUserXattr, removes ? "" : std::to_string(change.value));
  call.end(error, {ENODATA});
  if (error == ENODATA) observe(call, change.fact, 0);
  call.noteTouched();
}

// The MDS refuses it for a file with data or other writers.
void Process::setStripe(InodeId inode, bool removes) {
  Call call(*this, "setstripe", {inode});
  call.end(vfs::setXattr(caller_, inode, "trainfs.layout", removes ? "" : "stripe_size=1M"),
           {EEXIST, EBUSY, ENODATA});
  call.noteTouched();
}

void Process::setDirStripe(InodeId directory, const char* mdts) {
  Call call(*this, "setdirstripe", {directory}, mdts);
  call.end(vfs::setXattr(caller_, directory, "trainfs.stripes", mdts));
}

void Process::syncDirectory(InodeId directory) {
  Call call(*this, "fsyncdir", {directory});
  call.end(vfs::syncDirectory(caller_, directory));
  call.buildsOn(Row::kSync, changesOf(directory));
  call.mayReport(Row::kSync, model_.changesAround(directory));
}

// ---- open files ----

Handle* Process::open(InodeId inode, int flags) {
  Call call(*this, "open", {inode}, flags == O_RDONLY ? "read" : "write");
  Handle* handle = nullptr;
  call.end(vfs::open(caller_, inode, flags, handle));
  return handle;
}

void Process::readShared(Handle& handle) {
  const InodeId inode = vfs::inodeOf(handle);
  Call call(*this, "shared-read", {inode});
  std::array<SharedCell, Fact::kCells + 1> cells;
  for (size_t cell = 0; cell < cells.size(); ++cell)
    cells.at(cell).offsetBytes = cell * Fact::kCellBytes;
  if (!call.end(vfs::readShared(caller_, handle, cells))) return;
  for (size_t cell = 0; cell < cells.size(); ++cell) {
    observe(call, {inode, Fact::kReach, cell}, cells.at(cell).exists ? 1 : 0);
    if (cell < Fact::kCells) observe(call, {inode, Fact::kCell, cell}, cells.at(cell).value);
  }
}

// It may write the first cell too.
void Process::writeShared(Handle& handle, size_t cell) {
  const InodeId inode = vfs::inodeOf(handle);
  Call call(*this, "shared-write", {inode}, std::to_string(cell));
  std::vector<SharedCell> cells;
  for (const size_t each : std::set{cell, chance(50) ? 0 : cell})
    cells.push_back(
        {each * Fact::kCellBytes, call.change({inode, Fact::kCell, each}, ++job_.lastValue).value});
  for (size_t each = 0; each <= cell; ++each) call.change({inode, Fact::kReach, each}, 1);
  call.end(vfs::writeShared(caller_, handle, cells), {}, Call::Return::kMaybeBuffered);
}

void Process::read(Handle& handle) {
  if (chance(kSharedPercent)) return readShared(handle);
  const InodeId inode = vfs::inodeOf(handle);
  Call call(*this, "read", {inode});
  std::string bytes;
  if (!call.end(vfs::read(caller_, handle, bytes))) return;
  observeSize(call, inode, bytes.size());
  std::array<uint64_t, Fact::kCells> cells{};
  bytes.copy(reinterpret_cast<char*>(cells.data()), sizeof cells);
  for (size_t cell = 0; cell < cells.size(); ++cell)
    observe(call, {inode, Fact::kCell, cell}, cells.at(cell));
}

void Process::write(Handle& handle, size_t cell) {
  if (chance(kSharedPercent)) return writeShared(handle, cell);
  const InodeId inode = vfs::inodeOf(handle);
  Call call(*this, "write", {inode}, std::to_string(cell));
  const uint64_t value = call.change({inode, Fact::kCell, cell}, ++job_.lastValue).value;
  for (size_t each = 0; each <= cell; ++each) call.change({inode, Fact::kReach, each}, 1);
  call.end(vfs::write(caller_, handle, cell * Fact::kCellBytes, value), {},
           Call::Return::kMaybeBuffered);
}

void Process::sync(Handle& handle) {
  const InodeId inode = vfs::inodeOf(handle);
  Call call(*this, "fsync", {inode});
  call.end(vfs::sync(caller_, handle));
  call.buildsOn(Row::kSync, changesOf(inode));
  call.mayReport(Row::kSync, model_.changesAround(inode));
}

void Process::runChild(Handle& handle) {
  Call call(*this, "child-close", {vfs::inodeOf(handle)});
  Caller child{node(), ++job_.lastPid, caller_.group, 0, caller_.isKilled, chance(50)};
  const Duration begun = now();
  const int error = vfs::flush(child, handle);
  const MountFacts& mount = node().facts();
  if (now() - std::max(begun, node().machine.stalledUntil) > 1s && !mount.hasRestarted &&
      mount.crashedAt == 0)
    fail("hang: the close of a child of p%d waits for a server", caller_.pid);
  call.end(error);
}

void Process::close(Handle& handle) {
  const InodeId inode = vfs::inodeOf(handle);
  Call call(*this, "close", {inode});
  call.end(vfs::flush(caller_, handle));
  if (vfs::isWriting(handle))
    call.buildsOn(Row::kClose, [&](const Change& change) {
      return change.fact.inode == inode && change.fact.kind >= Fact::kCell &&
             change.pid == caller_.pid;
    });
  call.mayReport(Row::kClose, changesOf(inode));
  vfs::release(caller_, handle);
}

}  // namespace trainfs::client_sim
