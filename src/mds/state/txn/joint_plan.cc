#include "mds/state/txn/joint_plan.h"

#include <sys/stat.h>

#include "mds/state/accounting/quota.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/namespace/trash/removed_names.h"

namespace trainfs::mds {
namespace {

InodeId idOf(const InodeRecord& record) {
  return record.attributes.inode;
}

std::pair<InodeId, uint64_t> placeOf(const SeenName& name) {
  return {idOf(name.directory), name.place};
}

// Puts an inode that comes into being where its name is to be.
Status make(JointPlan& plan, const CreateOp& op, const Command& command, const View& view,
            const SeenName& at, InodeRecord& record) {
  auto made = newInode(op, command, view, at.directory);
  if (!made) return made.error();
  record = *std::move(made);
  auto xattrs = inheritAcls(view, at.directory, op.umask, record);
  record.parent = idOf(at.directory);
  record.place = at.place;
  plan.of(op.newInode).newInodes.push_back({op.newInode, encodeInode(record), std::move(xattrs)});
  return Done{};
}

Status checkTypes(const RenameOp& op, const InodeRecord& moved, const SeenInode& replaced) {
  if (op.exchange) return Done{};
  bool ofDirectory = replaced.record.isDirectory();
  if (moved.isDirectory() && !ofDirectory) return Errno(ENOTDIR);
  if (!moved.isDirectory() && ofDirectory) return Errno(EISDIR);
  if (ofDirectory && !replaced.empty) return Errno(ENOTEMPTY);
  return Done{};
}

Status mayMove(const RenameOp& op, const SeenName& from, const SeenName& to,
               const InodeRecord& moved, const std::optional<SeenInode>& replaced) {
  if (auto may = mayRenameEntry(from.directory, op.name); !may) return may;
  if (auto may = mayRenameEntry(to.directory, op.newName); !may) return may;
  if (auto may = mayTake(moved, from.directory); !may) return may;
  auto may = replaced ? mayTake(replaced->record, to.directory) : mayAddTo(to.directory);
  if (!may || op.parent == op.newParent) return may;
  if (auto enters = mayEnter(to.directory.attributes, moved.attributes); !enters) return enters;
  if (op.exchange) return mayEnter(from.directory.attributes, replaced->record.attributes);
  return Done{};
}

// What other MDTs have of a directory that goes. Who has it open may still ask when it changed
// last.
void removeStripes(JointPlan& plan, const InodeRecord& directory) {
  if (directory.stripes.empty()) return;
  StripesPart part{.directory = {.inode = idOf(directory)},
                   .before = directory.stripes,
                   .after = {},
                   .mtime = directory.attributes.mtime,
                   .ctime = directory.attributes.ctime};
  for (auto mdt : striping::mdtsOf(directory.stripes, part.directory.inode))
    plan.parts[mdt].stripes = {part};
  plan.of(part.directory.inode).stripes = {std::move(part)};
}

}  // namespace

uint8_t typeOf(const InodeRecord& record) {
  return static_cast<uint8_t>((record.attributes.mode & S_IFMT) >> 12);
}

// The coordinator does not know whether the trash has names in a directory, so it keeps each one.
void addKeeping(JointPlan& plan, const Command& command) {
  if (!plan.removed) return;
  const auto& [directory, name, victim] = *plan.removed;
  const auto part = planKeeping(command, directory, name, victim, S_ISDIR(victim.mode));
  if (!part) return;
  for (auto& [mdt, parts] : plan.parts) parts.removals.push_back(*part);
}

EntryPart entryPart(const SeenName& seen, const std::string& name, const InodeRecord* after) {
  return {.directory = idOf(seen.directory),
          .name = name,
          .place = seen.place,
          .before = seen.entry ? seen.entry->inode : kNoInode,
          .after = after == nullptr ? kNoInode : idOf(*after),
          .type = after == nullptr ? uint8_t{0} : typeOf(*after)};
}

Result<JointPlan> planCreate(const CreateOp& op, const Command& command, const View& view,
                             const SeenName& parent, InodeId newInode) {
  if (parent.directory.attributes.links == 0) return Errno(ENOENT);
  if (parent.entry) return Errno(EEXIST);
  if (auto may = mayAddTo(parent.directory); !may) return may.error();
  if (parent.directory.attributes.links >= kLinksMax) return Errno(EMLINK);
  JointPlan plan{.inode = newInode};
  CreateOp there = op;
  there.newInode = newInode;
  InodeRecord record;
  if (auto made = make(plan, there, command, view, parent, record); !made) return made.error();
  plan.parts[parent.mdt].entries.push_back(entryPart(parent, op.name, &record));
  return plan;
}

Result<JointPlan> planLink(const LinkOp& op, const SeenName& to, const SeenInode& file) {
  auto& record = file.record;
  if (to.directory.attributes.links == 0) return Errno(ENOENT);
  if (to.entry) return Errno(EEXIST);
  if (record.isDirectory()) return Errno(EPERM);
  if (auto may = mayAddTo(to.directory); !may) return may.error();
  if (auto may = mayLink(record); !may) return may.error();
  if (auto may = mayEnter(to.directory.attributes, record.attributes); !may) return may.error();
  if (record.attributes.links == 0 && !record.linkable) return Errno(ENOENT);
  if (record.attributes.links >= kLinksMax) return Errno(EMLINK);
  JointPlan plan{.inode = op.inode};
  plan.parts[to.mdt].entries.push_back(entryPart(to, op.name, &record));
  plan.of(op.inode).inodes.push_back({.inode = op.inode, .gained = placeOf(to)});
  return plan;
}

Result<JointPlan> planRemoval(const std::string& name, bool ofDirectory, const SeenName& from,
                              const SeenInode& victim, bool ownsSnapshots) {
  auto& record = victim.record;
  if (record.isDirectory() != ofDirectory) return Errno(ofDirectory ? ENOTDIR : EISDIR);
  if (auto may = mayUnlink(record, from.directory, ownsSnapshots); !may) return may.error();
  if (ofDirectory && !victim.empty) return Errno(ENOTEMPTY);
  InodeId inode = idOf(record);
  JointPlan plan{.inode = inode, .replaced = inode};
  plan.lastLink = ofDirectory || record.attributes.links == 1;
  plan.parts[from.mdt].entries.push_back(entryPart(from, name, nullptr));
  plan.of(inode).inodes.push_back({.inode = inode, .lost = placeOf(from)});
  removeStripes(plan, record);
  plan.removed = {idOf(from.directory), name, record.attributes};
  return plan;
}

Result<JointPlan> planRename(const RenameOp& op, const Command& command, const View& view,
                             const SeenName& from, const SeenName& to, const SeenInode& moved,
                             const std::optional<SeenInode>& replaced) {
  auto& record = moved.record;
  if (replaced)
    if (auto good = checkTypes(op, record, *replaced); !good) return good.error();
  if (auto may = mayMove(op, from, to, record, replaced); !may) return may.error();
  if (auto may = mayMoveUncharged(record, command.identity); !may) return may.error();
  if (replaced)
    if (auto may = mayMoveUncharged(replaced->record, command.identity); !may) return may.error();
  bool comes = record.isDirectory() && !(replaced && replaced->record.isDirectory());
  if (comes && to.directory.attributes.links >= kLinksMax) return Errno(EMLINK);

  JointPlan plan{.inode = idOf(record)};
  const InodeRecord* left = nullptr;  // what the old name leads to afterwards
  InodeRecord whiteout;
  if (op.whiteout) {  // Linux vfs_whiteout()
    CreateOp make{.parent = op.parent, .name = op.name, .mode = S_IFCHR, .newInode = op.newInode};
    if (auto made = mds::make(plan, make, command, view, from, whiteout); !made)
      return made.error();
    left = &whiteout;
  }
  if (op.exchange) left = &replaced->record;
  plan.parts[from.mdt].entries.push_back(entryPart(from, op.name, left));
  plan.parts[to.mdt].entries.push_back(entryPart(to, op.newName, &record));
  plan.of(plan.inode)
      .inodes.push_back({.inode = plan.inode, .lost = placeOf(from), .gained = placeOf(to)});
  if (record.isDirectory() && op.parent != op.newParent)
    plan.moves.emplace_back(plan.inode, op.newParent);
  if (!replaced) return plan;
  plan.replaced = idOf(replaced->record);
  plan.lastLink = replaced->record.isDirectory() || replaced->record.attributes.links == 1;
  InodePart part{.inode = plan.replaced, .lost = placeOf(to)};
  if (op.exchange) {
    part.gained = placeOf(from);
  } else {
    removeStripes(plan, replaced->record);
    plan.removed = {op.newParent, op.newName, replaced->record.attributes};
  }
  plan.of(plan.replaced).inodes.push_back(part);
  if (op.exchange && replaced->record.isDirectory() && op.parent != op.newParent)
    plan.moves.emplace_back(plan.replaced, op.parent);
  return plan;
}

JointPlan planAttributes(const InodeRecord& directory) {
  JointPlan plan{.inode = idOf(directory)};
  plan.runs = true;
  for (auto mdt : striping::mdtsOf(directory.stripes, plan.inode))
    if (mdt != plan.inode.birthMdt()) plan.parts[mdt].copies.push_back(plan.inode);
  return plan;
}

JointPlan planNamesToMove(const SeenInode& directory, const striping::NamesToMove& move,
                          SeenNames names) {
  InodeId inode = idOf(directory.record);
  JointPlan plan{.inode = inode};
  StripesPart part{.directory = {inode, encodeInode(directory.record), directory.acls},
                   .before = directory.record.stripes,
                   .after = {},
                   .mtime = names.directory.attributes.mtime,
                   .ctime = names.directory.attributes.ctime,
                   .first = move.first,
                   .end = names.end,
                   .entries = std::move(names.entries)};
  part.after = striping::withRange(part.before, inode, part.first, part.end, move.to);
  if (part.after == DirectoryStripes{{0, inode.birthMdt()}}) part.after.clear();
  for (auto* stripes : {&part.before, &part.after})
    for (auto mdt : striping::mdtsOf(*stripes, inode)) plan.parts[mdt].stripes = {part};
  plan.of(inode).stripes = {std::move(part)};
  return plan;
}

}  // namespace trainfs::mds
