// An MDT with a trash, and the commands that the leader logs for it.
#pragma once

#include <dirent.h>

#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "mds/state/namespace/trash/revival.h"
#include "unit/mds/trees/tree_fixture.h"

namespace trainfs::mds {

struct TrashFixture : TreeFixture {
  static constexpr uint64_t kSizeBytes = 8192, kRemoval = 7;

  SessionId reader = session();
  uint32_t minAgeSeconds = 0;

  explicit TrashFixture(FeatureLevel level = kLevelTrash) : TreeFixture(level) {}

  void change(const std::function<void(Txn&)>& edit) {
    auto txn = store.begin();
    edit(*txn);
    txn->commit();
  }

  // A closed file with one object.
  InodeId written(const std::string& name, InodeId parent = kRootInode) {
    const InodeId made = file(parent, name);
    const ReportOp report{
        .inode = made, .sizeBytes = kSizeBytes, .usedBytes = kSizeBytes, .exists = {{0, 0}}};
    REQUIRE(error(OpenWriteOp{made}, writer) == 0);
    REQUIRE(error(report, writer) == 0);
    return made;
  }
  InodeId cloned(InodeId source, const std::string& name, InodeId parent = kRootInode) {
    const InodeId made = nextInode(*view());
    REQUIRE(error(TreeOp{{{TreeAction::kCopy, parent, name, source, made}}}) == 0);
    return made;
  }

  // Runs a command that removes this name, and has the trash keep it.
  RemovedNameId keep(Operation op, InodeId parent, const std::string& name) {
    auto asked = command(std::move(op));
    asked.trashing = {{kRemoval}, asked.now, minAgeSeconds, 0, "node"};
    REQUIRE(applyAll(asked).error == 0);
    return {parent, name, trashTimeOf(asked.now)};
  }
  RemovedNameId remove(const std::string& name, InodeId parent = kRootInode,
                       const Holders& holders = {}) {
    if (isFolder(at(parent, name))) return keep(RmdirOp{parent, name, holders}, parent, name);
    return keep(UnlinkOp{parent, name, holders}, parent, name);
  }
  void act(TrashAction::Kind kind, const RemovedNameId& id) {
    REQUIRE(error(TrashOp{{{kind, id}}}) == 0);
  }
  void purge(const RemovedNameId& id) { act(TrashAction::kPurge, id); }
  // kNoInode: the trash no longer has the inode.
  InodeId restore(const RemovedNameId& id, const std::string& name, InodeId parent = kRootInode) {
    const auto removed = findRemovedName(*view(), id);
    REQUIRE(removed.has_value());
    const auto source = findRestoreSource(*view(), removed->inode);
    if (!source) return kNoInode;
    const auto kind =
        removed->type == DT_DIR ? TrashAction::kRestoreDirectory : TrashAction::kRestore;
    REQUIRE(error(TrashOp{{{kind, id, source->inode(), nextInode(*view()), parent, name}}}) == 0);
    return at(parent, name);
  }

  Layout layoutOf(InodeId inode) { return loadNode(*view(), inode)->layout(); }
  // The inodes in the IDs of the objects that are to be destroyed.
  std::set<InodeId> garbageSources() {
    std::set<InodeId> sources;
    for (const auto& each : garbage(*view(), SIZE_MAX)) sources.insert(each.inode);
    return sources;
  }
  uint64_t bytesOnChains() {
    uint64_t sum = 0;
    view()->forEach(kTrashChainsPrefix,
                    [&](auto /*key*/, auto value) { sum += decodeTrashBytes(value).value(); });
    return sum;
  }
  // The notes of directories stay.
  bool isTrashEmpty() {
    return keysOf(*view(), kTrashPrefix) == keysOf(*view(), kRemovalNotesPrefix);
  }

  void requireConsistent() {
    const auto problems = problemsOf(*view());
    CAPTURE(problems);
    REQUIRE(problems.empty());
  }
  // As `tfs fsck --repair`, which has eight rounds.
  void repair() {
    for (int round = 0; round < 8; ++round)
      for (const auto& problem : damageOf(*view())) REQUIRE(error(problem.mend) == 0);
    requireConsistent();
  }
};

}  // namespace trainfs::mds
