#include "mds/maintenance/fsck/store_check.h"

#include <dirent.h>
#include <kj/exception.h>

#include <algorithm>

#include "mds/state/accounting/quota.h"
#include "mds/state/model/acl.h"
#include "mds/state/model/command_record.h"
#include "mds/state/model/table_records.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/buckets/origin_check.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/recount.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/snapshot_pins.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "trainfs/protocol/acl_names.h"
#include "trainfs/protocol/chain.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kEntriesPerStepLeast = 1024;
constexpr size_t kReachableDirectoriesMax = 65'536;

// How much more than was counted; wraps as the difference has to.
int64_t beyond(uint64_t used, uint64_t counted) {
  return static_cast<int64_t>(used - counted);
}

}  // namespace

StoreCheck::StoreCheck(const View& view, Report report)
    : view_(view), report_(std::move(report)), mdt_(mdtIndex(view)), nextInode_(nextInode(view)) {
  if (!mayHaveTrash(view)) return;
  trash_.emplace(view, [this](std::string text, MendOp mend) {
    report_({std::move(text), std::move(mend)});
  });
}

bool StoreCheck::goOn(uint64_t records) {
  if (hasVisitedAll_) return trash_ && trash_->finish(records);
  budget_ = records;
  if (auto count = std::exchange(unfinished_, std::nullopt)) {
    KJ_IF_MAYBE (damage, kj::runCatchingExceptions([&] { countSubdirectories(*count); }))
      report_({damage->getDescription().cStr(), {.key = key_}});
    if (budget_ == 0) return true;
  }
  bool all = true;
  view_.walk(std::string(from_), [&](std::string_view key, std::optional<std::string_view> value) {
    if (budget_ == 0) {
      from_ = key;
      return all = false;
    }
    --budget_;
    if (!value) return true;
    ++seen_;
    key_ = key;
    KJ_IF_MAYBE (damage, kj::runCatchingExceptions([&] { visit(key, *value); }))
      report_({damage->getDescription().cStr(), {.key = key_}});
    if (!unfinished_) return true;
    from_ = key_ + '\0';
    return all = false;
  });
  if (all) checkUsages();
  if (all && !totals_.isConsistent())
    report_({"wrong directory totals", {.key = std::string(kTotalsPrefix)}});
  hasVisitedAll_ = all;
  return !all || (trash_ && trash_->finish(budget_));
}

void StoreCheck::problem(const std::string& what, uint64_t id) {
  report_({what + " " + std::to_string(id), {.key = key_}});
}

void StoreCheck::visit(std::string_view key, std::string_view value) {
  totals_.visit(key, value);
  if (trash_ && key.starts_with(kTrashPrefix)) return trash_->visit(key, value);
  switch (key[0]) {
    case 'I':
      return visitInode(key, value);
    case 'D':
      return visitEntry(key, value);
    case 'L':
      return visitLink(key);
    case 'X':
      return visitXattr(key, value);
    case 'O':
    case 'W':
      return visitRelation(key);
    case 'S':
      return visitOfSession(key);
    case 'R':
      if (!isHolderKey(view_, key))
        problem("holder record of a file that does not share these objects: inode",
                holderOfShareKey(key).value);
      return;
    case 'Y':
    case 'G':
      return visitGarbage(key, value);
    case 'B':
      return visitData(key, value);
    case 'T':
      return visitTruncation(key, value);
    case 'Q':
      return visitQuota(key, value);
    case 'P':
      return requirePromise(key, value);
    case 'H':
      decodeHold(value);
      return requireSession("directory hold belongs to a missing session: session",
                            parseHoldKey(key).first.value);
    case 'N':
      if (const auto reserved = decodeReservedRange(inodeIn(key), value);
          !holdsDirectory(view_, reserved.session, reserved.directory))
        problem("inode number is reserved for a missing hold: inode", inodeIn(key).value);
      return;
    case 'M':
      return requireSession("move belongs to a missing session: session",
                            decodeMove(inodeIn(key), value).session.value);
    case 'J':
      return requireInode("layout generation belongs to a missing inode: inode", inodeIn(key));
    case 'U':
      return visitTable(key, value);
    case 'E':
      return requireInode("heat belongs to a missing inode: inode", inodeIn(key));
    case 'F':
      if (const char* wrong = problemOfOrigin(view_, inodeIn(key)))
        problem(std::string(wrong) + ": inode", inodeIn(key).value);
      return;
    case 'C':
      return visitSetting(key, value);
    case 'A':
    case 'K':
    case 'V':
    case 'Z':  // its readers check what they find
      return;
    default:
      problem("unknown key type", static_cast<uint8_t>(key[0]));
  }
}

void StoreCheck::visitOfSession(std::string_view key) {
  if (key[1] == 's')
    requireSession("reply slot belongs to a missing session: session", sessionOfSlotKey(key).value);
  if (const auto pin = parsePinKey(key); pin && !isIntactPin(view_, *pin))
    problem("pin of a snapshot is incomplete or belongs to a missing session: inode",
            pin->directory.value);
}

void StoreCheck::visitSetting(std::string_view key, std::string_view value) {
  if (key.starts_with(kChainsPrefix)) {
    const auto row = decodeChainRow(value);
    if (!row || row->id != chainOfKey(key))
      problem("corrupt row of the chain table: chain", chainOfKey(key).value);
  } else if (key.starts_with(kBucketLinksPrefix) && !isIntactBucketLink(key, value)) {
    problem("corrupt link to a bucket (after the repair, run `tfs bucket link` again): bytes",
            value.size());
  }
}

void StoreCheck::visitTable(std::string_view key, std::string_view value) {
  const auto entries = entriesOfTableRecord(key, value);
  if (!entries) return problem("corrupt record of access times or heat: bytes", value.size());
  if (key[1] != kFileHeatTable.id) return;
  for (const auto& entry : *entries)
    requireInode("heat belongs to a missing inode: inode", entry.inode);
  budget_ -= std::min<uint64_t>(budget_, entries->size());
}

// ---- inodes ----

void StoreCheck::visitInode(std::string_view key, std::string_view value) {
  InodeId inode = inodeOfKey(key);
  auto record = decodeInode(inode, value);
  if (inode.birthMdt() != mdt_) return checkPart(record);
  if (nextInode_ <= inode) problem("inode number was never allocated: inode", inode.value);
  checkNames(record);
  checkXattrs(record.attributes);
  if (!(record.attributes.flags & kUncharged)) count(record.attributes);
  if (const auto key = holderKeyOf(record); key && !view_.get(*key))
    problem("file shares objects without a holder record: inode", inode.value);
  if (isReleased(record) && !view_.get(originKey(inode)))
    problem("released file has no origin (remove it, and run `tfs bucket refresh`): inode",
            inode.value);
}

// Of a directory of another MDT this one has some names.
void StoreCheck::checkPart(const InodeRecord& record) {
  InodeId inode = record.attributes.inode;
  auto mdts = striping::mdtsOf(record.stripes, inode);
  if (!record.isDirectory() || std::ranges::find(mdts, mdt_) == mdts.end())
    return problem("inode belongs to another MDT: inode", inode.value);
  checkLinks(record);
  checkXattrs(record.attributes);
}

// That every entry is known to its inode is seen at the entry; here, that there are no more and no
// fewer.
void StoreCheck::checkNames(const InodeRecord& record) {
  InodeId inode = record.attributes.inode;
  checkLinks(record);
  if (record.parent != kNoInode && inode != kRootInode) {
    if (record.isDirectory() && !isReachable(record))
      problem("directory is not reachable from the root: inode", inode.value);
    requireEntry({record.parent, EntryPlace::fromCookie(record.place)}, inode);
  }
  if (record.parent == kNoInode && sessionsOf(view_, Relation::kOrphan, inode).empty())
    problem("leaked inode", inode.value);
}

// Gives the same result as countLinks().
void StoreCheck::checkLinks(const InodeRecord& record) {
  const InodeId inode = record.attributes.inode;
  if (record.isDirectory()) {
    const bool isNamed = record.parent != kNoInode || inode.birthMdt() != mdt_;
    const uint32_t ownLinks = isNamed ? 2 : 0;
    countSubdirectories({inode, record.attributes.links, ownLinks, directoryPrefix(inode)});
  } else if (record.attributes.links != countLinks(view_, record)) {
    problem("wrong link count: inode", inode.value);
  }
}

void StoreCheck::countSubdirectories(LinkCount count) {
  const std::string prefix = directoryPrefix(count.directory);
  const uint64_t most = std::max(budget_, kEntriesPerStepLeast);
  uint64_t entries = 0;
  std::string next;
  view_.walk(count.from, [&](std::string_view key, std::optional<std::string_view> value) {
    if (!key.starts_with(prefix)) return false;
    if (entries++ == most) {
      next = key;
      return false;
    }
    if (value && decodeEntry(*value).type == DT_DIR) ++count.counted;
    return true;
  });
  budget_ -= std::min(budget_, entries);
  count.from = std::move(next);
  if (!count.from.empty())
    unfinished_ = std::move(count);
  else if (count.counted != count.stored)
    problem("wrong link count: inode", count.directory.value);
}

// Without the cache, the time for a deep tree would grow with the square of its depth.
bool StoreCheck::isReachable(const InodeRecord& directory) {
  if (!reachable_.contains(directory.parent.value) && !isBelowRoot(view_, directory)) return false;
  if (reachable_.size() >= kReachableDirectoriesMax) reachable_.clear();
  reachable_.insert(directory.parent.value);
  reachable_.insert(directory.attributes.inode.value);
  return true;
}

void StoreCheck::checkXattrs(const Attributes& attributes) {
  auto present = presentXattrs(view_, attributes.inode);
  if (attributes.absentXattrs & present.others)
    problem("extended attribute exists but is flagged as absent: inode", attributes.inode.value);
  if (attributes.acls != present.acls)
    problem("ACL flags do not match the stored ACLs: inode", attributes.inode.value);
}

void StoreCheck::count(const Attributes& attributes) {
  for (auto kind : kQuotaKinds) {
    const uint32_t id = quotaIdOf(attributes, kind);
    if (!isCounted(kind, id)) continue;
    auto& usage = used_[{kind, id}];
    usage.bytes += attributes.usedBytes;
    ++usage.inodes;
  }
}

void StoreCheck::visitXattr(std::string_view key, std::string_view value) {
  InodeId inode = inodeIn(key);
  requireInode("extended attribute belongs to a missing inode: inode", inode);
  auto which = aclNamed(xattrName(key));
  if (!which) return;
  auto acl = decodeAcl(value);
  if (!acl || encodeAcl(*acl) != value) return problem("corrupt ACL: inode", inode.value);
  bool access = which == kHasAccessAcl;
  auto record = findInode(view_, inode);
  if (!record) return;
  if (access && isMinimal(*acl))
    problem("redundant ACL that is equivalent to the mode: inode", inode.value);
  if (access && permissionsOf(*acl) != (record->attributes.mode & 0777))
    problem("mode does not match the ACL: inode", inode.value);
  if (!access && !record->isDirectory())
    problem("default ACL on a non-directory: inode", inode.value);
}

// ---- names ----

void StoreCheck::visitEntry(std::string_view key, std::string_view value) {
  InodeId directory = inodeIn(key);
  auto [place, name] = parseEntryKey(key);
  auto entry = decodeEntry(value);
  auto parent = findInode(view_, directory);
  auto child = findInode(view_, entry.inode);
  bool isHere = entry.inode.birthMdt() == mdt_;
  if (!parent || !parent->isDirectory())
    return problem("parent of a directory entry is missing or not a directory: inode",
                   directory.value);
  if (parent->attributes.links == 0)
    problem("entry in a removed directory: inode", directory.value);
  if (!child && isHere)
    return problem("directory entry refers to a missing inode: inode", entry.inode.value);
  if (place.hash != nameHash(parent->hashSeed, name))
    problem("directory entry is stored under the wrong hash: inode", entry.inode.value);
  if (!hasNames(view_, *parent, place.hash))
    problem("directory entry belongs to another MDT: inode", entry.inode.value);
  auto sameHash = entryHashPrefix(directory, place.hash);
  view_.scan(sameHash, sameHash, [&, name = name](std::string_view other, std::string_view) {
    if (other >= key) return false;
    if (parseEntryKey(other).name == name)
      problem("duplicate name in a directory: inode", directory.value);
    return true;
  });
  if (!isHere) return;
  if (entry.type != child->attributes.mode >> 12)
    problem("directory entry has the wrong file type: inode", entry.inode.value);
  bool first = child->parent == directory && child->place == place.cookie();
  bool further = view_.get(linkKey(entry.inode, {directory, place})).has_value();
  if (first == further)
    problem(first ? "duplicate back reference to a directory entry: inode"
                  : "missing back reference to a directory entry: inode",
            entry.inode.value);
  if (child->isDirectory() && !first)
    problem("directory has the wrong parent: inode", entry.inode.value);
}

void StoreCheck::visitLink(std::string_view key) {
  InodeId inode = inodeIn(key);
  auto record = findInode(view_, inode);
  if (!record || record->isDirectory())
    problem("hard link to a missing inode or a directory: inode", inode.value);
  requireEntry(placeOfLink(key), inode);
}

void StoreCheck::requireEntry(const NamePlace& at, InodeId inode) {
  if (mdtOf(view_, at) == mdt_ && !isNamedAt(view_, at, inode))
    problem("back reference to a missing directory entry: inode", inode.value);
}

// ---- the rest ----

void StoreCheck::visitRelation(std::string_view key) {
  auto [relation, session, inode] = parseRelationKey(key);
  // Write marks of session 0 are the MDS's own.
  if (relation != Relation::kWriter || session != kMdsItself)
    requireSession("orphan or writer record belongs to a missing session: session", session.value);
  requireInode("orphan or writer record belongs to a missing inode: inode", inode);
  if (!view_.get(bySessionKey(relation, session, inode)) ||
      !view_.get(byInodeKey(relation, inode, session)))
    problem("orphan or writer record is in only one of its two indexes: inode", inode.value);
  auto record = findInode(view_, inode);
  if (relation == Relation::kOrphan && record && record->attributes.links != 0)
    problem("orphan has a nonzero link count: inode", inode.value);
  if (relation == Relation::kWriter && record && !record->isRegular())
    problem("writer record for a non-regular file: inode", inode.value);
}

void StoreCheck::visitGarbage(std::string_view key, std::string_view value) {
  auto inode = inodeOfGarbageKey(key);
  if (isGarbageInUse(view_, key))
    problem("objects in use are queued for deletion: inode", inode.value);
  if (value.empty()) problem("empty object deletion record: inode", inode.value);
}

void StoreCheck::visitData(std::string_view key, std::string_view value) {
  InodeId inode = inodeIn(key);
  auto record = findInode(view_, inode);
  if (!record || !mayHaveOnMdt(*record, value.size()))
    problem("data on the MDT has no matching file: inode", inode.value);
  else if (record->attributes.sizeBytes < value.size())
    problem("data on the MDT extends beyond the end of the file: inode", inode.value);
}

void StoreCheck::visitTruncation(std::string_view key, std::string_view value) {
  InodeId inode = inodeIn(key);
  auto record = findInode(view_, inode);
  if (!record || !record->isRegular())
    problem("pending truncation of a missing or non-regular file: inode", inode.value);
  auto command = decodeCommand(value);
  auto* set = std::get_if<SetAttrOp>(&command.op);
  if (set == nullptr || set->inode != inode || !(set->mask & kCutObjects))
    problem("truncation record holds the wrong command: inode", inode.value);
}

void StoreCheck::requirePromise(std::string_view key, std::string_view value) {
  auto command = decodeCommand(value);
  auto* promise = std::get_if<PrepareOp>(&command.op);
  if (promise == nullptr || promise->transaction != transactionOfKey(key))
    problem("prepare record holds the wrong command: transaction", transactionOfKey(key));
}

void StoreCheck::visitQuota(std::string_view key, std::string_view value) {
  auto quota = decodeQuota(idOfQuotaKey(key), value);
  if (quota.bytes.isZero() && quota.inodes.isZero()) problem("empty quota record: ID", quota.id);
  if (quota.bytes.used != 0 || quota.inodes.used != 0)
    charged_[{static_cast<QuotaKind>(key[1]), quota.id}] = {quota.bytes.used, quota.inodes.used};
}

void StoreCheck::checkUsages() {
  static constexpr const char* kOwners[] = {"user", "group", "project"};
  auto all = charged_;
  all.insert(used_.begin(), used_.end());
  for (auto& [owner, _] : all) {
    auto& [kind, id] = owner;
    auto &charged = charged_[owner], &used = used_[owner];
    if (charged == used) continue;
    report_({"wrong quota usage: " + std::string(kOwners[static_cast<size_t>(kind)]) + " " +
                 std::to_string(id),
             {.key = quotaKey(kind, id),
              .bytes = beyond(used.bytes, charged.bytes),
              .inodes = beyond(used.inodes, charged.inodes)}});
  }
}

void StoreCheck::requireInode(const char* what, InodeId inode) {
  if (!view_.get(inodeKey(inode))) problem(what, inode.value);
}

void StoreCheck::requireSession(const char* what, uint64_t session) {
  if (!view_.get(sessionKey({session}))) problem(what, session);
}

}  // namespace trainfs::mds
