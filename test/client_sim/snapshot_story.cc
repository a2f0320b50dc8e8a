#include "client_sim/snapshot_story.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "client/mds/snapshot_pin.h"
#include "client/ops/clone_ops.h"
#include "client_sim/node/kernel.h"

namespace trainfs::client_sim {
namespace {

void requireNoError(int error, const char* call) {
  if (error != 0) fail("no cause: %s fails with error %d while a snapshot is made", call, error);
}

}  // namespace

SnapshotStory::SnapshotStory(Cluster& cluster, int firstNode)
    : cluster_(cluster),
      owner_(cluster, firstNode, Daemon::Mode::kSynchronous),
      viewer_(cluster, firstNode + 1, Daemon::Mode::kSnapshot) {}

// ---- making it ----

InodeId SnapshotStory::make(const Name& name, uint32_t type, uint16_t mdt) {
  InodeId made;
  requireNoError(vfs::makeNode(administrator_, name, type, mdt, made), "mkdir or symlink");
  return made;
}

SnapshotStory::Entry SnapshotStory::makeFile(const Name& name) {
  const uint64_t value = 1 + below(UINT32_MAX);
  Handle* handle = nullptr;
  requireNoError(vfs::create(administrator_, name, handle), "create");
  requireNoError(vfs::write(administrator_, *handle, 0, value), "write");
  requireNoError(vfs::sync(administrator_, *handle), "fsync");
  const InodeId inode = vfs::inodeOf(*handle);
  vfs::release(administrator_, *handle);
  return {name, inode, S_IFREG, {reinterpret_cast<const char*>(&value), sizeof value}};
}

void SnapshotStory::makeClone(const Name& source, const Name& name) {
  const Entry original = makeFile(source);
  sources_.push_back(original.inode);
  Handle* handle = nullptr;
  requireNoError(vfs::create(administrator_, name, handle), "create");
  const auto clone = [&](const RequestPtr& request) {
    client::ops::cloneFile(request, original.inode, handle->file.inode, true, request->reply());
  };
  requireNoError(owner_.kernel().request(administrator_, clone), "clone");
  entries_.push_back({name, vfs::inodeOf(*handle), S_IFREG, original.bytes});
  vfs::release(administrator_, *handle);
}

int SnapshotStory::changeSeal(InodeId inode, uint32_t mask) {
  return vfs::setAttributes(administrator_, {.inode = inode, .mask = mask, .flags = kSealed});
}

void SnapshotStory::prepare() {
  owner_.mount();
  const uint16_t mdts = cluster_.servers.mdts(), mdt = below(mdts);
  const InodeId live = make({kRootInode, "live"}, S_IFDIR, mdt);
  top_ = make({kRootInode, "top"}, S_IFDIR, mdt);
  for (const char* name : {"f0", "f1"}) makeClone({live, name}, {top_, name});
  entries_.push_back({{top_, "s0"}, make({top_, "s0"}, S_IFLNK, kAnyMdt), S_IFLNK, "s0"});
  const InodeId inner = make({top_, "d0"}, S_IFDIR, below(mdts));
  entries_.push_back({{top_, "d0"}, inner, S_IFDIR});
  entries_.push_back(makeFile({inner, "f2"}));
  for (const InodeId inode : {entries_.back().inode, inner, top_})
    requireNoError(changeSeal(inode, kAddMarks), "sealing");

  viewer_.mount();
  Caller mounter{viewer_, 1, 1};
  const auto pin = [this](const RequestPtr& request) {
    request->client().snapshot()->pin(top_, request->reply());
  };
  requireNoError(viewer_.kernel().request(mounter, pin), "the pin");
}

// ---- reading it ----

// An eviction alone is no cause of an error.
bool SnapshotStory::succeeded(int error, Moment begunAt, const char* call) {
  if (error == 0 || error == EINTR) return error == 0;
  if (error == EIO && viewer_.facts().crashedAt > begunAt) return false;
  if (error != EIO || !mayBeUnsealed_)
    fail("no cause: %s in a snapshot fails with error %d", call, error);
  count("snapshot-lost");
  return false;
}

void SnapshotStory::lookAt(Caller& caller, const Entry& entry) {
  const auto require = [&](bool holds, const char* what) {
    if (!holds) fail("stale: %s of %s in a snapshot", what, entry.name.name.c_str());
  };
  const Moment begunAt = moment();
  Found found;
  if (!succeeded(vfs::lookup(caller, entry.name, found), begunAt, "lookup")) return;
  require(found.inode == entry.inode, "the entry");
  Attributes attributes;
  if (chance(50) && succeeded(vfs::stat(caller, entry.inode, attributes), begunAt, "stat"))
    require(attributes.links != 0 && (S_ISLNK(entry.type) || (attributes.flags & kSealed) != 0),
            "the attributes");
  if (S_ISDIR(entry.type)) return;
  std::string bytes;
  const int error = S_ISLNK(entry.type) ? vfs::readlink(caller, entry.inode, bytes)
                                        : vfs::readWithoutOpen(caller, entry.inode, bytes);
  if (!succeeded(error, begunAt, "read")) return;
  require(bytes == entry.bytes, "the data");
  count("snapshot-read");
  if (viewer_.facts().troubleAt != 0) count("pinned-again");
}

void SnapshotStory::look(Caller& caller) {
  const Entry& entry = entries_[below(entries_.size())];
  if (chance(75)) return lookAt(caller, entry);
  std::map<std::string, InodeId> listed, wanted;
  for (const Entry& each : entries_)
    if (each.name.directory == entry.name.directory) wanted[each.name.name] = each.inode;
  const Moment begunAt = moment();
  if (succeeded(vfs::list(caller, entry.name.directory, listed), begunAt, "list") &&
      listed != wanted)
    fail("stale: a listing in a snapshot");
}

// The pin is lost only if the node is evicted and stays away.
void SnapshotStory::inject() {
  MountFacts& mount = viewer_.facts();
  const Duration until = now() + upTo(3 * kClientTerm);
  const uint16_t mdt = chance(80) ? top_.birthMdt() : below(cluster_.servers.mdts());
  const uint64_t choice = below(100);
  trace("n%d: FAULT %lu of the snapshot mount, until %ld ms", mount.node, choice, until / 1ms);
  if (choice < 15) return viewer_.crashClient();
  if (choice < 25) return viewer_.restartClient();
  if (choice < 30) return viewer_.resetConnections();
  if (choice < 45) viewer_.machine.stalledUntil = std::max(viewer_.machine.stalledUntil, until);
  if (choice >= 60) mount.mdtCuts.at(mdt) = until;
  if (chance(50)) mount.ostsCutUntil = until;
  if (chance(80)) cluster_.servers.evict(mount.sessions.at(mdt).id);
}

// ---- deleting it ----

bool SnapshotStory::beginDeletion() {
  const bool before = std::exchange(mayBeUnsealed_, true);
  const int error = changeSeal(top_, kRemoveMarks);
  if (error == EBUSY) {
    count("deletion-refused");
    mayBeUnsealed_ = before;
  }
  if (error != 0) return false;
  if (viewer_.kernel().state == Kernel::State::kServing &&
      viewer_.kernel().client().snapshot()->isHeld())
    fail("invariant: a snapshot was unsealed while its mount counts on the pin");
  return true;
}

// Each source is then the only holder of its objects, and is written in place. A top that gets a
// new seal is not the snapshot any more.
void SnapshotStory::finishDeletion() {
  for (const Entry& entry : entries_)
    if (S_ISDIR(entry.type)) changeSeal(entry.inode, kRemoveMarks);
  bool isEmpty = true;
  for (auto entry = entries_.rbegin(); entry != entries_.rend(); ++entry)
    isEmpty &= vfs::remove(administrator_, entry->name, entry->inode, S_ISDIR(entry->type)) == 0;
  for (Ost& ost : cluster_.osts)
    for (auto& [id, object] : ost.objects)
      if (isEmpty && std::ranges::count(sources_, id.inode) != 0) object.bytes = "rewritten";
  if (chance(50)) changeSeal(top_, kAddMarks);
}

void SnapshotStory::run() {
  for (int pid = 2; pid < 4; ++pid, ++tasks_)
    spawn(viewer_.machine, [this, pid] {
      while (!isOver_) {
        sleepFor(upTo(chance(70) ? 5ms : kClientTerm / 2));
        Caller caller{viewer_, pid, pid, chance(20) ? 30U : 0U};
        look(caller);
        vfs::unpinAll(caller);
      }
      --tasks_;
    });
  bool isDeleted = false;
  for (uint64_t rounds = 2 + below(10); rounds != 0; --rounds) {
    sleepFor(upTo(kClientTerm));
    if (chance(40)) inject();
    if (!isDeleted && beginDeletion()) {
      isDeleted = true;
      finishDeletion();
    }
  }
  isOver_ = true;
  waitUntil("the readers of a snapshot", [this] { return tasks_ == 0; });

  // A mount that has ended, in whatever way, keeps nothing.
  viewer_.unmount([](bool) {});
  for (const Duration since = now(); !isDeleted && !beginDeletion(); sleepFor(kClientTerm))
    if (now() - since > kHangTime) fail("hang: a snapshot stays pinned after its unmount");
  owner_.unmount([](bool) {});
}

}  // namespace trainfs::client_sim
