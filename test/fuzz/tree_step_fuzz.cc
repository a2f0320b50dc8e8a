// A step through a tree, with any cursor, by a user or a tenant. It gives an errno or a plan that
// can be applied, leaves the store consistent, and does not touch an administrator's snapshot.
#include <sys/stat.h>

#include <array>

#include "lib/cpp/mem_store.h"
#include "lib/cpp/store_problems.h"
#include "mds/maintenance/trees/tree_plan.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "striping/placement.h"
#include "target.h"

using namespace trainfs;
using namespace trainfs::mds;
using fuzz::require;

namespace {

// An input has the work, the options, the user, and the indexes of four inodes; then the cursor.
constexpr size_t kStepBytes = 7;
const std::array<TreeUser, 3> kUsers = {TreeUser{.identity = {1000, 1000, {}}},
                                        TreeUser{.identity = {2000, 2000, {}}},
                                        TreeUser{.isRestricted = true}};

struct Trees {
  MemStore store;
  std::vector<InodeId> inodes{kNoInode, kRootInode}, sealed;
  Time now{1000, 0};

  Trees() {
    const auto txn = store.begin();
    format(*txn, "trainfs", 0, now);
    change(*txn, RaiseLevelOp{kLevelOwnedSnapshots, kLevelOwnedSnapshots});
    const InodeId home = make(*txn, kRootInode, "home", S_IFDIR | 0777);
    for (const char* name : {"one", "other"}) fill(*txn, home, name);
    make(*txn, home, "links", S_IFDIR | 0700);
    change(*txn, SetAttrOp{.inode = home, .mask = kAddMarks, .flags = kHasSnapshots});
    const InodeId snapshots = make(*txn, home, kSnapshotsName, S_IFDIR | 0777);
    const auto first = static_cast<ptrdiff_t>(inodes.size());
    fill(*txn, snapshots, "snapshot");
    sealed.assign(inodes.begin() + first, inodes.end());
    for (const InodeId inode : sealed)
      change(*txn, SetAttrOp{.inode = inode, .mask = kAddMarks, .flags = kSealed});
    txn->commit();
  }

  void change(Txn& txn, Operation op, const Identity& identity = {}) {
    ++now.seconds;
    require(apply({.identity = identity, .now = now, .op = std::move(op)}, txn).error == 0);
  }
  InodeId make(Txn& txn, InodeId parent, const char* name, uint32_t mode) {
    CreateOp op{.parent = parent, .name = name, .mode = mode, .newInode = nextInode(txn)};
    if (S_ISREG(mode)) op.layout = striping::defaultLayout();
    change(txn, op, kUsers[0].identity);
    return inodes.emplace_back(op.newInode);
  }
  void fill(Txn& txn, InodeId parent, const char* name) {
    const InodeId top = make(txn, parent, name, S_IFDIR | 0777);
    make(txn, top, name, S_IFIFO | 0644);
    const InodeId inner = make(txn, top, "inner", S_IFDIR | 01777);
    make(txn, make(txn, inner, "closed", S_IFDIR | 0700), "file", S_IFREG | 0600);
    change(txn, LinkOp{make(txn, inner, "linked", S_IFREG | 0644), top, "link"});
  }
};

Trees& trees() {
  static Trees made;
  return made;
}

Result<TreePlan> planOf(std::string_view input, const View& view) {
  const auto byte = [&](size_t at) { return static_cast<uint8_t>(input[at]); };
  const auto inode = [&](size_t at) { return trees().inodes[byte(at) % trees().inodes.size()]; };
  const TreeStep step{.work = static_cast<TreeWork>(byte(0)),
                      .options = byte(1),
                      .source = inode(3),
                      .target = inode(4),
                      .links = inode(5),
                      .passedOver = inode(6),
                      .cursor = std::string(input.substr(kStepBytes))};
  return planTreeStep(view, step, kUsers.at(byte(2) % kUsers.size()),
                      [](InodeId) { return false; });
}

}  // namespace

// Each work from "one" to "other", at its start and at the cursor of its first page.
std::vector<std::string> fuzz::seeds() {
  std::vector<std::string> seeds;
  for (char work = 0; work <= static_cast<char>(TreeWork::kRemove); ++work) {
    for (char user = 0; user < static_cast<char>(kUsers.size()); ++user) {
      const std::string step{work, 15, user, 3, 9, 0, 0};
      seeds.push_back(step);
      if (const auto plan = planOf(step, *trees().store.snapshot()))
        seeds.push_back(step + plan->page.cursor);
    }
  }
  return seeds;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size < kStepBytes) return 0;
  const auto before = trees().store.snapshot();
  auto plan = planOf(fuzz::text(data, size), *before);
  if (!plan) return 0;
  require(plan->page.cursor.size() <= kTreeCursorBytesMax);
  require(plan->page.skipped.size() <= kTreePathBytesMax);
  InodeId next = nextInode(*before);
  numberNewInodes(plan->actions, [&] { return InodeId{next.value++}; });
  const TreeUser& user = kUsers.at(data[2] % kUsers.size());
  const auto txn = trees().store.begin();  // never committed
  apply({.identity = user.identity,
         .now = {trees().now.seconds + 1, 0},
         .op = TreeOp{std::move(plan->actions), user.isRestricted}},
        *txn);
  require(problemsOf(*txn).empty());
  for (const InodeId inode : trees().sealed)
    require(txn->get(inodeKey(inode)) == before->get(inodeKey(inode)));
  return 0;
}
