#include "mds/coordination/multi_mdt/mend_plan.h"

#include <dirent.h>
#include <sys/stat.h>

#include <algorithm>

#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/namespace/names.h"
#include "striping/directory_stripes.h"

namespace trainfs::mds {
namespace {

std::pair<InodeId, uint64_t> pairOf(const NamePlace& at) {
  return {at.parent, at.place.cookie()};
}

bool hasNamesIn(uint16_t mdt, const InodeRecord& directory) {
  auto mdts = striping::mdtsOf(directory.stripes, directory.attributes.inode);
  return std::ranges::find(mdts, mdt) != mdts.end();
}

// What takeCopy() has of another MDT.
bool isCopyOf(const SeenInode& copy, const SeenInode& original) {
  auto &a = copy.record.attributes, &b = original.record.attributes;
  return a.mode == b.mode && a.uid == b.uid && a.gid == b.gid && a.project == b.project &&
         a.flags == b.flags && copy.record.layout == original.record.layout &&
         copy.record.hashSeed == original.record.hashSeed &&
         copy.record.stripes == original.record.stripes && copy.acls == original.acls;
}

}  // namespace

MendPlanner::MendPlanner(Store& store, Participant::Peers peers)
    : store_(store), peers_(std::move(peers)), mdt_(mdtIndex(*store.snapshot())) {}

kj::Promise<Result<JointPlan>> MendPlanner::plan(std::string key) {
  InodeId inode = inodeIn(key);
  if (key[0] == 'D') return planEntry(std::move(key));
  if (key[0] == 'L') return planName(inode, placeOfLink(key));
  return inode.birthMdt() == mdt_ ? planInode(inode) : planPart(inode);
}

// The inode learns of its name; if there is none, or it is a directory that has another name, the
// name goes. Who should have the inode keeps in mind that it was lost, for there may be data.
kj::Promise<MendPlanner::Planned> MendPlanner::planEntry(std::string key) {
  NamePlace at = placeOfEntry(key);
  auto view = store_.snapshot();
  auto present = entryAt(*view, at);
  // What this store says by itself, its own check mends.
  bool isOwn = present && present->key == key && mdtOf(*view, at) == mdt_;
  view.reset();
  if (!isOwn || present->record.inode.birthMdt() == mdt_) co_return JointPlan();
  InodeId inode = present->record.inode;
  if (!co_await isUnknown(inode.birthMdt(), {at, inode})) co_return JointPlan();
  auto seen = co_await of(inode).seeInode(inode);
  if (!seen && seen.error() != Errno(ESTALE)) co_return seen.error();
  EntryPart entry{.directory = at.parent,
                  .name = std::string(parseEntryKey(key).name),
                  .place = at.place.cookie(),
                  .before = inode};
  InodePart part{.inode = inode, .gained = pairOf(at)};
  bool stays = seen && seen->record.attributes.links != 0;
  if (stays && seen->record.isDirectory() && seen->record.parent != kNoInode) {
    NamePlace other{seen->record.parent, EntryPlace::fromCookie(seen->record.place)};
    auto there = co_await isThere({other, inode});
    if (!there) co_return there.error();
    stays = !*there;
    part.lost = pairOf(other);
  }
  JointPlan plan{.inode = inode};
  if (stays) {
    entry.after = inode;
    entry.type = typeOf(seen->record);
    plan.of(inode).inodes.push_back(part);
    if (seen->record.isDirectory()) plan.moves.emplace_back(inode, at.parent);
  } else if (!seen) {
    plan.of(inode).inodes.push_back({.inode = inode});
  }
  plan.parts[mdt_].entries.push_back(std::move(entry));
  co_return plan;
}

// A name that no directory has.
kj::Promise<MendPlanner::Planned> MendPlanner::planName(InodeId inode, NamePlace at) {
  auto view = store_.snapshot();
  auto record = findInode(*view, inode);
  if (!record || !hasName(*view, *record, at)) co_return JointPlan();
  auto others = keysOf(*view, linksPrefix(inode), 2);
  auto mdt = mdtOf(*view, at);
  view.reset();
  if (mdt == mdt_) co_return JointPlan();
  if (!co_await isUnknown(mdt, {at, inode})) co_return JointPlan();
  bool hasOthers = !others.empty() && record->attributes.links >= 2;
  if (!hasOthers) co_return co_await planHome(*std::move(record), pairOf(at));
  JointPlan plan{.inode = inode};
  plan.parts[mdt_].inodes.push_back({.inode = inode, .lost = pairOf(at)});
  co_return plan;
}

kj::Promise<MendPlanner::Planned> MendPlanner::planInode(InodeId inode) {
  auto view = store_.snapshot();
  auto record = findInode(*view, inode);
  if (!record) co_return JointPlan();
  bool held = !sessionsOf(*view, Relation::kOrphan, inode).empty();
  SeenInode own{.record = *record, .acls = aclsOf(*view, *record)};
  view.reset();
  if (record->parent == kNoInode && !held) co_return co_await planHome(*std::move(record), {});
  if (record->stripes.empty() || record->attributes.links == 0) co_return JointPlan();
  for (auto mdt : striping::mdtsOf(record->stripes, inode)) {
    if (mdt == mdt_) continue;
    auto copy = co_await peers_(mdt).seeInode(inode);
    if (copy && isCopyOf(*copy, own)) continue;
    JointPlan plan{.inode = inode};
    if (copy) {
      plan.parts[mdt].copies.push_back(inode);
      co_return plan;
    }
    if (copy.error() != Errno(ESTALE)) co_return copy.error();
    StripesPart part{.directory = {inode, encodeInode(*record), own.acls},
                     .before = {},
                     .after = record->stripes,
                     .mtime = record->attributes.mtime,
                     .ctime = record->attributes.ctime};
    plan.parts[mdt].stripes.push_back(std::move(part));
    co_return plan;
  }
  co_return JointPlan();
}

// Names of a directory that, as its own MDT says, are not here. They go, some at a time; their
// inodes, if they have no others, will be found to have lost their names.
kj::Promise<MendPlanner::Planned> MendPlanner::planPart(InodeId directory) {
  auto record = findInode(*store_.snapshot(), directory);
  if (!record) co_return JointPlan();
  auto original = co_await of(directory).seeInode(directory);
  if (!original && original.error() != Errno(ESTALE)) co_return original.error();
  if (original && hasNamesIn(mdt_, original->record)) co_return JointPlan();
  auto wanted = striping::evenStripes({directory.birthMdt()});
  auto move = striping::nextToMove(record->stripes, wanted, directory);
  if (!move) co_return JointPlan();
  SeenNames names{.directory = *record, .entries = {}, .end = move->end};
  if (move->from == mdt_) {
    auto seen = co_await peers_(mdt_).seeNames(directory, move->first, move->end);
    if (!seen) co_return Errno(kPlanAnew);
    names = *std::move(seen);
  }
  auto ofBoth = planNamesToMove({.record = *std::move(record)}, *move, std::move(names));
  JointPlan plan{.inode = directory};
  plan.parts[mdt_] = std::move(ofBoth.parts[mdt_]);
  co_return plan;
}

kj::Promise<MendPlanner::Planned> MendPlanner::planHome(InodeRecord record,
                                                        std::pair<InodeId, uint64_t> lost) {
  InodeId inode = record.attributes.inode, home;
  for (std::string name = "lost+found"; home == kNoInode; name += '~') {
    auto seen = co_await findName(peers_, kRootInode, name);
    if (!seen) co_return seen.error();
    if (!seen->entry) co_return co_await planLostFound(name, *seen);
    if (seen->entry->type == DT_DIR) home = seen->entry->inode;
  }
  for (std::string name = "#" + std::to_string(inode.value);; name += '~') {
    auto seen = co_await findName(peers_, home, name);
    if (!seen) co_return seen.error();
    if (seen->entry && seen->entry->inode != inode) continue;
    JointPlan plan{.inode = inode};
    plan.parts[seen->mdt].entries.push_back(entryPart(*seen, name, &record));
    plan.parts[mdt_].inodes.push_back(
        {.inode = inode, .lost = lost, .gained = {home, seen->place}});
    if (record.isDirectory()) plan.moves.emplace_back(inode, home);
    co_return plan;
  }
}

kj::Promise<MendPlanner::Planned> MendPlanner::planLostFound(const std::string& name,
                                                             const SeenName& at) {
  CreateOp make{.parent = kRootInode, .name = name, .mode = S_IFDIR | 0700};
  Command command{.now = at.directory.attributes.ctime};
  auto inode = co_await of(kRootInode).newInode();
  co_return planCreate(make, command, *store_.snapshot(), at, inode);
}

kj::Promise<Result<bool>> MendPlanner::isThere(NamedInode name) {
  auto directory = co_await of(name.at.parent).seeInode(name.at.parent);
  if (!directory && directory.error() == Errno(ESTALE)) co_return false;
  if (!directory) co_return directory.error();
  auto mdt = striping::mdtOf(directory->record.stripes, name.at.parent, name.at.place.hash);
  if (mdt == name.inode.birthMdt()) co_return true;  // the check of that store has looked
  if (co_await isUnknown(mdt, name)) co_return false;
  uint64_t hash = name.at.place.hash;
  auto names = co_await peers_(mdt).seeNames(name.at.parent, hash, hash + 1);
  if (!names) co_return Errno(kPlanAnew);
  for (auto& [key, entry] : names->entries)
    if (placeOfEntry(key).place.cookie() == name.at.place.cookie()) co_return true;
  co_return Errno(kPlanAnew);
}

kj::Promise<bool> MendPlanner::isUnknown(uint16_t mdt, NamedInode name) {
  auto unknown = co_await peers_(mdt).unknownOf({name});
  co_return !unknown.empty();
}

}  // namespace trainfs::mds
