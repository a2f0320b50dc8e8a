// A tree that several MDTs have, changed by paths: each has a store, and what the server does with
// promises between them is done here at once.
#pragma once

#include <sys/stat.h>

#include <algorithm>
#include <set>

#include "fixture.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/model/command_record.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/namespace/names.h"
#include "mds/state/txn/joint_plan.h"
#include "mds/state/txn/parts.h"
#include "mds/state/txn/stripes_part.h"

namespace trainfs::mds {

class MdtTree {
 public:
  explicit MdtTree(uint16_t mdts) {
    for (uint16_t mdt = 0; mdt < mdts; ++mdt) {
      auto& store = stores_.emplace_back(std::make_unique<MemStore>());
      auto txn = store->begin();
      format(*txn, "trainfs", mdt, now_);
      txn->commit();
      sessions_.push_back({apply(mdt, OpenSessionOp{"test"}).value});
    }
  }

  InodeId at(const std::string& path) {
    InodeId inode = kRootInode;
    for (size_t begin = 1, end; begin < path.size(); begin = end + 1) {
      end = std::min(path.find('/', begin), path.size());
      auto name = path.substr(begin, end - begin);
      auto node = lookup(*viewOf(inode, name), inode, name);
      if (!node) return kNoInode;
      inode = node->attributes.inode;
    }
    return inode;
  }

  int make(const std::string& path, uint32_t mode, uint16_t mdt) {
    auto [parent, name] = split(path);
    CreateOp op{.parent = parent, .name = name, .mode = mode};
    auto here = mdtOf(parent, name);
    op.newInode = nextInode(*stores_[here]->snapshot());
    if (S_ISREG(mode)) op.layout = placedLayout();
    bool joint = S_ISDIR(mode) && mdt % stores_.size() != here;
    if (!joint) return apply(here, op).error;
    auto seen = seeName(parent, name);
    if (!seen) return seen.errnoOrZero();
    auto there = nextInode(*stores_[mdt]->snapshot());
    return run(op, planCreate(op, command(op), *stores_[here]->snapshot(), *seen, there));
  }
  int link(const std::string& path, const std::string& newPath) {
    auto [parent, name] = split(newPath);
    LinkOp op{.inode = at(path), .parent = parent, .name = name};
    if (op.inode == kNoInode) return ENOENT;
    if (auto here = mdtOf(parent, name); op.inode.birthMdt() == here) return apply(here, op).error;
    auto to = seeName(parent, name);
    return to ? run(op, planLink(op, *to, see(op.inode))) : to.errnoOrZero();
  }
  int remove(const std::string& path, bool ofDirectory) {
    auto [parent, name] = split(path);
    auto victim = at(path);
    if (victim == kNoInode) return ENOENT;
    Operation op = UnlinkOp{.parent = parent, .name = name, .holders = {}};
    if (ofDirectory) op = RmdirOp{.parent = parent, .name = name, .holders = {}};
    auto here = mdtOf(parent, name);
    bool alone = victim.birthMdt() == here && stripesOf(victim).empty();
    if (alone) return apply(here, op).error;
    return run(op, planRemoval(name, ofDirectory, *seeName(parent, name), see(victim)));
  }
  int rename(const std::string& path, const std::string& newPath, bool exchange) {
    auto [parent, name] = split(path);
    auto [newParent, newName] = split(newPath);
    RenameOp op{.parent = parent,
                .name = name,
                .newParent = newParent,
                .newName = newName,
                .exchange = exchange,
                .holders = {}};
    auto moved = at(path), replaced = at(newPath);
    if (moved == kNoInode || (exchange && replaced == kNoInode)) return ENOENT;
    if (moved == replaced) return 0;
    if (stores_.size() == 1) return apply(0, op).error;
    auto from = seeName(parent, name), to = seeName(newParent, newName);
    if (!from || !to) return ENOTDIR;
    std::optional<SeenInode> seen;
    if (replaced != kNoInode) seen = see(replaced);
    auto plan = planRename(op, command(op), *view(parent), *from, *to, see(moved), seen);
    if (plan)
      for (auto [directory, above] : plan->moves)
        if (isWithin(above, directory)) return EINVAL;
    return run(op, std::move(plan));
  }

  int chmod(const std::string& path, uint32_t mode) {
    auto inode = at(path);
    if (inode == kNoInode) return ENOENT;
    SetAttrOp op{.inode = inode, .mask = kSetMode, .mode = mode};
    if (stripesOf(inode).empty()) return apply(inode.birthMdt(), op).error;
    return run(op, planAttributes(see(inode).record));
  }
  // Some of the way, as `trainfs.stripes` does it, with fewer names at a time.
  int spread(const std::string& path, const std::vector<uint16_t>& mdts) {
    auto inode = at(path);
    if (inode == kNoInode) return ENOENT;
    auto directory = see(inode);
    if (!directory.record.isDirectory()) return ENOTDIR;
    if (inode == kRootInode || stores_.size() == 1) return 0;
    auto move = striping::nextToMove(directory.record.stripes, striping::evenStripes(mdts), inode);
    if (!move) return 0;
    auto there = stores_[move->from]->snapshot();
    auto names = namesBetween(*there, *findInode(*there, inode), move->first, move->end, 1);
    there.reset();
    SetXattrOp op{.inode = inode, .name = striping::kStripesXattr, .value = {}};
    return run(op, planNamesToMove(directory, *move, std::move(names)));
  }

  // Every path, with what is there and its links.
  std::set<std::string> content(const std::string& path = "") {
    std::set<std::string> all;
    InodeId directory = at(path);
    std::vector<DirEntry> entries;
    for (uint64_t cookie = 0;;) {
      auto mdt =
          striping::mdtOf(stripesOf(directory), directory, striping::hashOfCookie(cookie + 1));
      auto page = readdir(*stores_[mdt]->snapshot(), directory, cookie, kReaddirEntriesMax);
      REQUIRE(page.ok());
      entries.insert(entries.end(), page->entries.begin(), page->entries.end());
      if (page->next == 0) break;
      cookie = page->next;
    }
    for (auto& entry : entries) {
      auto attributes = see(entry.inode).record.attributes;
      REQUIRE((attributes.mode & S_IFMT) == (entry.node.attributes.mode & S_IFMT));
      auto there = path + "/" + entry.name;
      all.insert(there + " " + std::to_string(attributes.mode) + " " +
                 std::to_string(attributes.links));
      if (S_ISDIR(attributes.mode)) all.merge(content(there));
    }
    return all;
  }
  // What an MDT does because others ask for it, or by itself.
  Outcome apply(uint16_t mdt, Operation op, SessionId session = {}) {
    auto txn = stores_[mdt]->begin();
    auto outcome = mds::apply(command(std::move(op), session), *txn);
    txn->commit();
    return outcome;
  }
  MemStore& store(uint16_t mdt) { return *stores_[mdt]; }

  // The two phases; each said twice, as after a lost answer. Without a session: of the MDT itself.
  void run(uint16_t leader, const Operation& op, const JointPlan& plan, SessionId session = {}) {
    auto transaction = ++transactions_;
    DecideOp decide{.transaction = transaction, .inode = plan.inode, .replaced = plan.replaced};
    decide.runs = plan.runs;
    for (auto& [mdt, parts] : plan.parts) {
      if (mdt == leader) continue;
      REQUIRE(apply(mdt, PrepareOp{transaction, parts}).error == 0);
      REQUIRE(apply(mdt, PrepareOp{transaction, parts}).error == kPlanAnew);
      decide.others.push_back(mdt);
    }
    auto asked = command(op, session);
    if (session != kMdsItself) {
      asked.slot = 1;
      asked.sequence = transaction;
    }
    decide.asked = encodeCommand(asked);
    if (auto own = plan.parts.find(leader); own != plan.parts.end()) decide.parts = own->second;
    REQUIRE(apply(leader, decide).error == 0);
    if (session != kMdsItself) REQUIRE(apply(leader, decide).error == kPlanAnew);
    for (auto mdt : decide.others) {
      SettleOp settle{.transaction = transaction, .decided = true};
      for (auto copy : plan.parts.at(mdt).copies) {
        auto there = view(copy);
        auto record = *findInode(*there, copy);
        settle.copies.push_back({copy, encodeInode(record), aclsOf(*there, record)});
      }
      for (int i = 0; i < 2; ++i) REQUIRE(apply(mdt, settle).error == 0);
    }
    apply(leader, ForgetDecisionOp{transaction});
  }

  void requireSound() {
    for (auto& store : stores_) {
      REQUIRE(problemsOf(*store->snapshot()).empty());
      REQUIRE(promises(*store->snapshot()).empty());
      REQUIRE(decisions(*store->snapshot()).empty());
    }
  }

 private:
  std::unique_ptr<View> view(InodeId inode) { return stores_[inode.birthMdt()]->snapshot(); }

  std::pair<InodeId, std::string> split(const std::string& path) {
    auto slash = path.rfind('/');
    return {at(path.substr(0, slash)), path.substr(slash + 1)};
  }

  Command command(Operation op, SessionId session = {}) {
    now_.seconds++;
    return {.session = session, .now = now_, .op = std::move(op)};
  }
  DirectoryStripes stripesOf(InodeId inode) { return findInode(*view(inode), inode)->stripes; }
  uint16_t mdtOf(InodeId inode, const std::string& name) {
    auto record = findInode(*view(inode), inode);
    return striping::mdtOf(record->stripes, inode, nameHash(record->hashSeed, name));
  }
  std::unique_ptr<View> viewOf(InodeId inode, const std::string& name) {
    return stores_[mdtOf(inode, name)]->snapshot();
  }

  Result<SeenName> seeName(InodeId inode, const std::string& name) {
    auto there = viewOf(inode, name);
    auto directory = loadDirectory(*there, inode);
    if (!directory) return directory.error();
    SeenName seen{.mdt = mdtOf(inode, name), .directory = *std::move(directory)};
    auto entry = findEntry(*there, seen.directory, name);
    if (entry) seen.entry = entry->record;
    auto key = entry ? entry->key : *freeEntryKey(*there, seen.directory, name);
    seen.place = placeOfEntry(key).place.cookie();
    return seen;
  }
  // As all MDTs together know it.
  SeenInode see(InodeId inode) {
    SeenInode seen{*findInode(*view(inode), inode), isEmpty(*view(inode), inode)};
    for (auto mdt : striping::mdtsOf(seen.record.stripes, inode)) {
      if (mdt == inode.birthMdt()) continue;
      auto there = stores_[mdt]->snapshot();
      seen.record.attributes.links += findInode(*there, inode)->attributes.links - 2;
      seen.empty &= isEmpty(*there, inode);
    }
    return seen;
  }
  bool isWithin(InodeId directory, InodeId ancestor) {
    for (; directory != kRootInode; directory = findInode(*view(directory), directory)->parent)
      if (directory == ancestor) return true;
    return false;
  }

  int run(const Operation& op, Result<JointPlan> plan) {
    if (!plan) return plan.errnoOrZero();
    uint16_t leader = std::visit(
        [&](auto& op) {
          if constexpr (requires { op.parent; }) return mdtOf(op.parent, op.name);
          if constexpr (requires { op.inode; }) return op.inode.birthMdt();
          return uint16_t{0};
        },
        op);
    run(leader, op, *plan, sessions_[leader]);
    return 0;
  }

  std::vector<std::unique_ptr<MemStore>> stores_;
  std::vector<SessionId> sessions_;
  TransactionId transactions_ = 0;
  Time now_{1000, 0};
};

}  // namespace trainfs::mds
