#include "mds/state/ops/state_machine.h"

#include <kj/debug.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "mds/state/accounting/quota.h"
#include "mds/state/accounting/totals_ledger.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"
#include "trainfs/base/codec.h"
#include "trainfs/base/clock_skew.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kEndThisSession = 1;      // Outcome::value beside ESTALE
constexpr uint64_t kFormatVersionQuota = 7;  // counts what users have

// What the slot says about a request that names it; nothing: execute it.
std::optional<Outcome> replay(const Command& command, const View& view) {
  auto bytes = view.get(slotKey(command.session, command.slot));
  if (!bytes) return std::nullopt;
  auto done = decodeSlot(*bytes);
  if (command.sequence > done.sequence) return std::nullopt;
  if (command.sequence == done.sequence) return done.outcome;
  return Outcome{.error = ESTALE, .value = kEndThisSession};
}

Outcome execute(const Command& command, Txn& txn) {
  TotalsTxn counting(txn);
  auto result = runAny(command, counting);
  counting.commit();
  return result ? *result : Outcome{.error = result.error().code()};
}

InodeRecord newRoot(uint64_t hashSeed, Time now) {
  InodeRecord root;
  root.attributes.inode = kRootInode;
  root.attributes.mode = S_IFDIR | 0755;
  root.attributes.links = 2;
  root.attributes.sizeBytes = root.attributes.usedBytes = kDirectoryBytes;
  root.attributes.atime = root.attributes.mtime = root.attributes.ctime = root.attributes.btime =
      now;
  root.parent = kRootInode;
  root.hashSeed = hashSeed;
  return root;
}

// What every store has.
void writeIdentity(Txn& txn, const std::string& fsname, uint16_t mdtIndex, Time now) {
  KJ_REQUIRE(!txn.get(kFormatVersionKey).has_value(), "this metadata store is already formatted");
  txn.put(kFormatVersionKey, encodeNumber(kFormatVersion));
  txn.put(kFsnameKey, fsname);
  txn.put(kMdtIndexKey, encodeNumber(mdtIndex));
  setApplied(txn, 0, now);
}

}  // namespace

Outcome apply(const Command& command, Txn& txn) {
  bool ofSession = command.session.value != 0;
  if (ofSession && !txn.get(sessionKey(command.session))) return {.error = ESTALE};
  if (!ofSession || command.slot == kNoSlot) return execute(command, txn);

  if (command.slot >= kSlotsPerSession) return {.error = EINVAL};
  if (auto done = replay(command, txn)) return *done;
  auto outcome = execute(command, txn);
  // A session that has just ended itself keeps no replies.
  if (txn.get(sessionKey(command.session)))
    txn.put(slotKey(command.session, command.slot), encodeSlot({command.sequence, outcome}));
  return outcome;
}

bool isRepeated(const Command& command, const View& view) {
  return command.session.value != 0 && command.slot < kSlotsPerSession &&
         replay(command, view).has_value();
}

void setPosition(Txn& txn, const LogPosition& position) {
  txn.put(kPositionKey, encodePosition(position));
}

void setMembers(Txn& txn, uint64_t index, std::string_view members) {
  txn.put(kMembersKey, encodeNumber(index) + std::string(members));
}

void setApplied(Txn& txn, uint64_t count, Time now) {
  txn.put(kAppliedKey, encodeNumber(count));
  if (!txn.get(kClockKey) || lastCommandTime(txn) < now ||
      (isFarAhead(lastCommandTime(txn), now) && featureLevels(txn).level >= kLevelClockSteps))
    txn.put(kClockKey, encodeTime(now));
}

void format(Txn& txn, const std::string& fsname, uint16_t mdtIndex, Time now) {
  writeIdentity(txn, fsname, mdtIndex, now);
  uint64_t first = uint64_t{mdtIndex} << 48;
  beginNumbers(txn, {first + kRootInode.value + 1});
  txn.put(kNextSessionKey, encodeNumber(first + 1));
  txn.put(kEpochKey, encodeNumber(1));
  auto seed = Writer().putString(fsname).put(now.seconds).put(now.nanoseconds).take();
  auto id = XXH3_64bits(seed.data(), seed.size());
  txn.put(kMetadataIdKey, encodeNumber(id == 0 ? 1 : id));
  if (mdtIndex != 0) return;
  auto root = newRoot(id, now);
  putInode(txn, root);
  charge(txn, nullptr, &root.attributes, now);
}

void formatReplica(Txn& txn, const std::string& fsname, uint16_t mdtIndex, Time now) {
  writeIdentity(txn, fsname, mdtIndex, now);
  setPosition(txn, {});
}

void upgradeFormat(Store& store, const Member& self) {
  auto txn = store.begin();
  auto version = txn->get(kFormatVersionKey);
  if (!version || txn->get(kPositionKey)) return;
  if (decodeNumber(kFormatVersionKey, *version) < kFormatVersionQuota) countAll(*txn);
  setFeatureLevels(*txn, featureLevels(*txn));
  setMembers(*txn, kFirstPosition.index, encodeMembers({self}));
  setPosition(*txn, kFirstPosition);
  txn->commit();
}

}  // namespace trainfs::mds
