// An MDT with a released file, and the commands that an agent causes for it.
#pragma once

#include <functional>
#include <string>

#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/buckets/origins.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "unit/mds/trees/tree_fixture.h"

namespace trainfs::mds {

struct OriginFixture : TreeFixture {
  static constexpr uint64_t kSizeBytes = 5000;

  SessionId agent = session();
  InodeId folder = directory(kRootInode, "linked");
  InodeId linked = released(folder, "file");

  explicit OriginFixture(FeatureLevel level = kLevelBuckets) : TreeFixture(level) {}

  void change(const std::function<void(Txn&)>& edit) {
    auto txn = store.begin();
    edit(*txn);
    txn->commit();
  }
  // As an import makes it, here by way of an export and a release.
  InodeId released(InodeId parent, const std::string& name, const std::string& version = "v1") {
    const InodeId made = file(parent, name);
    const Origin object{"corpus", name, version, "etag", kSizeBytes};
    REQUIRE(error(OpenWriteOp{made}, writer) == 0);
    REQUIRE(error(ReportOp{.inode = made, .sizeBytes = kSizeBytes, .usedBytes = 8192}, writer) ==
            0);
    change([&](Txn& txn) { putOrigin(txn, made, {.origin = object}); });
    REQUIRE(release(made) == 0);
    return made;
  }

  OriginRecord recordOf(InodeId inode) { return findOrigin(*view(), inode).value(); }
  Origin originOf(InodeId inode) { return recordOf(inode).origin; }
  bool isDirty(InodeId inode) { return recordOf(inode).dirty; }
  Layout layoutOf(InodeId inode) { return loadNode(*view(), inode)->layout(); }
  bool isGarbage(InodeId inode, uint32_t generation) {
    return view()->get(garbageKey(inode, generation)).has_value();
  }

  Outcome beginFill(InodeId inode, const Layout& layout = placedLayout()) {
    return run(BeginFillOp{inode, originOf(inode), nextInode(*view()), layout}, agent);
  }
  // Writes the file as its client does, and leaves it open.
  void write(InodeId inode, uint64_t sizeBytes, SessionId by) {
    ReportOp report{.inode = inode,
                    .sizeBytes = sizeBytes,
                    .usedBytes = 64 * kKiB,
                    .stillWriting = true,
                    .settings = attributes(inode).settings};
    if (layoutOf(inode).components[0].isOnMdt()) {
      REQUIRE(error(WriteOp{inode, 0, std::string(sizeBytes, 'x')}, by) == 0);
    } else {
      REQUIRE(error(InstantiateOp{inode, 0, {{0}}}, by) == 0);
      report.exists = {{0, 0}};
    }
    REQUIRE(error(report, by) == 0);
  }
  InodeId filled(InodeId inode, const Layout& layout = placedLayout()) {
    const auto begun = beginFill(inode, layout);
    REQUIRE(begun.error == 0);
    write(begun.inode, attributes(inode).sizeBytes, agent);
    return begun.inode;
  }
  int commitFill(InodeId inode, InodeId fill) {
    return error(CommitFillOp{inode, fill, originOf(inode)}, agent);
  }
  InodeId restore(InodeId inode, const Layout& layout = placedLayout()) {
    const InodeId fill = filled(inode, layout);
    REQUIRE(commitFill(inode, fill) == 0);
    REQUIRE(error(ReleaseOp{fill}, agent) == 0);
    return fill;
  }
  int release(InodeId inode) { return error(ReleaseDataOp{inode, originOf(inode)}, agent); }
  int truncate(InodeId inode, uint64_t sizeBytes) {
    return error(SetAttrOp{.inode = inode, .mask = kSetSize, .sizeBytes = sizeBytes}, writer);
  }
  void openAndClose(InodeId inode) {
    REQUIRE(error(OpenWriteOp{inode}, writer) == 0);
    REQUIRE(error(ReleaseOp{inode}, writer) == 0);
  }
  // The writer has the clone open afterwards.
  InodeId clone(InodeId source, const std::string& name, bool seal = false) {
    const InodeId target = file(folder, name);
    REQUIRE(error(OpenWriteOp{target}, writer) == 0);
    REQUIRE(error(CloneOp{.source = source, .target = target, .seal = seal}, writer) == 0);
    return target;
  }
  void requireConsistent() {
    const auto problems = problemsOf(*view());
    CAPTURE(problems);
    REQUIRE(problems.empty());
  }
};

}  // namespace trainfs::mds
