// Puts right what StoreCheck finds wrong about one record, and what depends on it. Nothing that
// somebody may miss is thrown away: what has lost its name gets one in lost+found, below the root.
#include <kj/debug.h>
#include <sys/stat.h>

#include <algorithm>
#include <set>

#include "mds/state/accounting/changelog.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/accounting/totals_ledger.h"
#include "mds/state/model/acl.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/buckets/origin_check.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/recount.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/tiered_table.h"
#include "mds/state/namespace/snapshot_pins.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "mds/state/namespace/trash/trash_repair.h"
#include "mds/state/ops/op_run.h"
#include "mds/state/txn/parts.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {
namespace {

class Mender {
 public:
  Mender(const MendOp& op, const Command& command, Txn& txn)
      : op_(op), command_(command), txn_(txn) {}

  void run() {
    if (isPromised()) return;
    if (op_.key.starts_with('I')) return mendInode(inodeOfKey(op_.key));
    if (op_.key.starts_with('Q')) return mendUsage();
    if (op_.key == kTotalsPrefix) return mendTotals();
    if (op_.key.starts_with(kTrashPrefix) && mayHaveTrash(txn_)) return mendTrashRecord(txn_, op_);
    auto found = txn_.get(op_.key);
    if (!found) return;
    std::string value(*found);  // a change takes the store's away
    switch (op_.key[0]) {
      case 'D':
        return mendEntry(decodeEntry(value).inode);
      case 'L':
        return mendLink();
      case 'X':
        return mendXattr(value);
      case 'O':
      case 'W':
        return mendRelation();
      case 'S':
        if (const auto pin = parsePinKey(op_.key)) return mendPin(txn_, *pin);
        return eraseUnless(txn_.get(sessionKey(sessionOfSlotKey(op_.key))).has_value());
      case 'R':
        return eraseUnless(isHolderKey(txn_, op_.key));
      case 'Y':
      case 'G':
        return eraseUnless(!value.empty() && !isGarbageInUse(txn_, op_.key));
      case 'B':
        return mendData(value.size());
      case 'F':
        return mendOrigin(txn_, inodeIn(op_.key));
      case 'C':
        return eraseUnless(!op_.key.starts_with(kBucketLinksPrefix) ||
                           isIntactBucketLink(op_.key, value));
      case 'T':
        return eraseUnless(isRegular(inodeIn(op_.key)));
      case 'H':
        if (const auto session = parseHoldKey(op_.key).first; !txn_.get(sessionKey(session)))
          abandonHolds(txn_, session);
        return;
      case 'M':
        if (const auto move = decodeMove(inodeIn(op_.key), value);
            !txn_.get(sessionKey(move.session)))
          abandonMove(txn_, inodeIn(op_.key), move);
        return;
      case 'U':
        return mendTableRecord(txn_, op_.key, value);
      case 'J':
      case 'E':
        return eraseUnless(txn_.get(inodeKey(inodeIn(op_.key))).has_value());
      case 'N': {
        const auto reserved = decodeReservedRange(inodeIn(op_.key), value);
        return eraseUnless(holdsDirectory(txn_, reserved.session, reserved.directory));
      }
      case 'P':
        return eraseUnless(false);
    }
  }

 private:
  // It must stay as it is for a change of several MDTs that is under way.
  bool isPromised() const {
    if (std::string_view("DILX").find(op_.key[0]) == std::string_view::npos) return false;
    std::set<InodeId> touched{inodeIn(op_.key)};
    if (auto value = txn_.get(op_.key); value && op_.key[0] == 'D')
      touched.insert(decodeEntry(*value).inode);
    return std::ranges::any_of(promises(txn_), [&](const PrepareOp& promise) {
      auto inodes = inodesIn(promise.parts);
      return std::ranges::any_of(touched, [&](InodeId inode) { return inodes.contains(inode); });
    });
  }

  void eraseUnless(bool right) {
    if (!right) txn_.erase(op_.key);
  }
  bool isRegular(InodeId inode) const {
    auto record = findInode(txn_, inode);
    return record && record->isRegular();
  }

  // ---- names ----

  void mendEntry(InodeId inode) {
    auto at = placeOfEntry(op_.key);
    std::string name(parseEntryKey(op_.key).name);
    auto directory = findInode(txn_, at.parent);
    if (directory && !(directory->isDirectory() && directory->attributes.links != 0))
      directory.reset();
    if (inode.birthMdt() != mdtIndex(txn_)) {
      // Whether it leads anywhere other MDTs know, and what has lost its name (mend_plan.h).
      auto found = directory ? findEntry(txn_, *directory, name) : std::nullopt;
      eraseUnless(found && found->key == op_.key && hasNames(txn_, *directory, at.place.hash));
      if (directory) mendInode(at.parent);
      return;
    }
    auto child = findInode(txn_, inode);
    txn_.erase(op_.key);
    if (!child) missNumber(txn_, inode);
    if (child) {
      dropWrongNames(txn_, *child);
      // A directory has one name. Of two equal ones the first counts.
      bool free = directory && checkName(name) && !findEntry(txn_, *directory, name) &&
                  hasNames(txn_, *directory, nameHash(directory->hashSeed, name));
      if (free && !(child->isDirectory() && child->parent != kNoInode))
        enter(*directory, name, *child);
      putInode(txn_, *child);
      mendInode(inode);
    }
    if (directory) mendInode(at.parent);
  }

  void enter(const InodeRecord& directory, const std::string& name, InodeRecord& child) {
    auto key = freeEntryKey(txn_, directory, name);
    KJ_REQUIRE(key.ok(), "no free slot for an entry in the directory",
               directory.attributes.inode.value);
    txn_.put(*key, encodeEntry(entryFor(child)));
    addName(txn_, child, placeOfEntry(*key));
  }

  void mendLink() {
    auto inode = inodeIn(op_.key);
    auto record = findInode(txn_, inode);
    eraseUnless(record && !record->isDirectory());
    mendInode(inode);
  }

  // ---- inodes ----

  void mendInode(InodeId inode) {
    auto record = findInode(txn_, inode);
    if (!record) return;
    const auto mdt = mdtIndex(txn_);
    if (inode.birthMdt() != mdt) {
      record->attributes.links = countLinks(txn_, *record);
      return putInode(txn_, *record);
    }
    dropWrongNames(txn_, *record);
    bool isNamed = record->parent != kNoInode && inode != kRootInode;
    bool isHere = mdtOf(txn_, {record->parent, EntryPlace::fromCookie(record->place)}) == mdt;
    if (record->isDirectory() && isNamed && isHere && !isBelowRoot(txn_, *record)) {
      txn_.erase(entryAt(txn_, {record->parent, EntryPlace::fromCookie(record->place)})->key);
      record->parent = kNoInode;
    }
    bool held = !sessionsOf(txn_, Relation::kOrphan, inode).empty();
    // Others have to ask MDT0 for it (mend_plan.h).
    if (record->parent == kNoInode && !held && mdt == 0) enterLostFound(*record);
    if (record->parent != kNoInode && held) unrelateAll(txn_, Relation::kOrphan, inode);
    auto& attributes = record->attributes;
    auto present = presentXattrs(txn_, inode);
    attributes.links = countLinks(txn_, *record);
    attributes.acls = present.acls;
    attributes.absentXattrs &= ~present.others;
    putInode(txn_, *record);
    if (const auto key = holderKeyOf(*record)) txn_.put(*key, {});
    useNumber(txn_, inode);
  }

  void enterLostFound(InodeRecord& record) {
    auto directory = lostFound();
    auto name = "#" + std::to_string(record.attributes.inode.value);
    while (findEntry(txn_, directory, name)) name += '~';
    enter(directory, name, record);
    if (record.isDirectory()) ++directory.attributes.links;
    touchDirectory(txn_, directory, command_.now);
    putInode(txn_, directory);
  }

  InodeRecord lostFound() {
    auto root = findInode(txn_, kRootInode);
    KJ_REQUIRE(root.has_value(), "the root directory is missing");
    std::string name = "lost+found";
    for (; auto entry = findEntry(txn_, *root, name); name += '~') {
      auto there = findInode(txn_, entry->record.inode);
      bool isHere = there && there->isDirectory() && there->stripes.empty();
      if (isHere && there->parent == kRootInode) return *there;
    }
    CreateOp make{
        .parent = kRootInode, .name = name, .mode = S_IFDIR | 0700, .newInode = op_.newInode};
    auto made = mds::run(make, command_, txn_);
    KJ_REQUIRE(made.ok(), "cannot create lost+found", made.errnoOrZero());
    return *findInode(txn_, op_.newInode);
  }

  // ---- the rest ----

  void mendXattr(const std::string& value) {
    auto inode = inodeIn(op_.key);
    auto record = findInode(txn_, inode);
    if (!record) return txn_.erase(op_.key);
    if (auto which = aclNamed(xattrName(op_.key))) {
      auto acl = decodeAcl(value);
      if (!acl) return;
      bool access = which == kHasAccessAcl;
      eraseUnless(access ? !isMinimal(*acl) : record->isDirectory());
      auto& mode = record->attributes.mode;
      if (access && !isMinimal(*acl)) mode = (mode & ~0777u) | permissionsOf(*acl);
      putInode(txn_, *record);
    }
    mendInode(inode);
  }

  void mendData(size_t bytes) {
    auto record = findInode(txn_, inodeIn(op_.key));
    if (!record || !mayHaveOnMdt(*record, bytes)) return txn_.erase(op_.key);
    record->attributes.sizeBytes = std::max(record->attributes.sizeBytes, uint64_t{bytes});
    putInode(txn_, *record);
    markDirty(txn_, inodeIn(op_.key));
  }

  void mendRelation() {
    auto [relation, session, inode] = parseRelationKey(op_.key);
    bool lives = txn_.get(sessionKey(session)).has_value();
    if (relation == Relation::kWriter) {
      unrelate(txn_, relation, session, inode);
      // Of a writer that is gone only the OSTs know what he did.
      if (isRegular(inode)) relate(txn_, relation, lives ? session : kMdsItself, inode);
      return;
    }
    auto record = findInode(txn_, inode);
    bool orphan = record && record->parent == kNoInode;
    if (orphan) relate(txn_, relation, session, inode);
    if (!orphan) unrelate(txn_, relation, session, inode);
    if (orphan && record->attributes.links == 0 && !lives)
      releaseHold(txn_, session, inode, command_.now);
    mendInode(inode);
  }

  void mendTotals() {
    if (featureLevels(txn_).level >= kLevelScale) restartTotals(txn_);
  }

  void mendUsage() {
    auto kind = static_cast<QuotaKind>(op_.key[1]);
    correctUsage(txn_, kind, idOfQuotaKey(op_.key), op_.bytes, op_.inodes, command_.now);
  }

  const MendOp& op_;
  const Command& command_;
  Txn& txn_;
};

}  // namespace

Result<Outcome> run(const MendOp& op, const Command& command, Txn& txn) {
  Mender(op, command, txn).run();
  countRepair(txn);
  return Outcome{};
}

}  // namespace trainfs::mds
