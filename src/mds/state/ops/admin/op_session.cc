// Sessions begin and end. Their numbers are counted, never reused; the epoch grows whenever one
// ends, so that an OSS can tell a fenced session from a later one.
#include "mds/state/accounting/changelog.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/snapshot_pins.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {
namespace {

uint64_t counter(const View& view, std::string_view key) {
  return findNumber(view, key).value_or(1);
}

}  // namespace

Result<Outcome> run(const OpenSessionOp& op, const Command&, Txn& txn) {
  if (op.clientName.size() > kClientNameBytesMax) return Errno(EINVAL);
  SessionId id{counter(txn, kNextSessionKey)};
  auto epoch = static_cast<uint32_t>(counter(txn, kEpochKey));
  SessionRecord record{
      .id = id, .epoch = epoch, .clientName = op.clientName, .writesBack = op.writesBack};
  txn.put(sessionKey(id), encodeSession(record));
  txn.put(kNextSessionKey, encodeNumber(id.value + 1));
  return Outcome{.value = id.value};
}

Result<Outcome> run(const LapseOp& op, const Command&, Txn& txn) {
  auto bytes = txn.get(sessionKey(op.session));
  if (!bytes) return Errno(ESTALE);
  auto record = decodeSession(op.session, *bytes);
  record.lapsed = op.lapsed;
  record.idleOpens.reset();
  txn.put(sessionKey(op.session), encodeSession(record));
  return Outcome{};
}

Result<Outcome> run(const IdleSessionOp& op, const Command& /*command*/, Txn& txn) {
  if (featureLevels(txn).level < kLevelScale) return Errno(EOPNOTSUPP);
  if (op.opens.size() > kIdleOpensMax) return Errno(EINVAL);
  const auto bytes = txn.get(sessionKey(op.session));
  if (!bytes) return Errno(ESTALE);
  auto record = decodeSession(op.session, *bytes);
  record.lapsed = true;
  record.idleOpens = op.opens;
  txn.put(sessionKey(op.session), encodeSession(record));
  return Outcome{};
}

Result<Outcome> run(const BufferWritesOp& op, const Command& /*command*/, Txn& txn) {
  const auto bytes = txn.get(sessionKey(op.session));
  if (!bytes) return Errno(ESTALE);
  auto record = decodeSession(op.session, *bytes);
  record.writesBack = true;
  txn.put(sessionKey(op.session), encodeSession(record));
  return Outcome{};
}

Result<Outcome> run(const PinSnapshotOp& op, const Command& /*command*/, Txn& txn) {
  if (auto allowed = mayPin(txn, op); !allowed) return allowed.error();
  putPin(txn, {op.session, op.directory});
  return Outcome{};
}

// The first command takes the session away, and with it every way back; what it held goes in steps,
// this one and, as long as the outcome's value is 1, further ones. Its marks are no loss by then:
// the MDS itself has the same.
Result<Outcome> run(const EndSessionOp& op, const Command& command, Txn& txn) {
  if (op.session.value == 0) return Outcome{};  // the MDS itself
  if (txn.get(sessionKey(op.session))) {
    for (const auto& key : keysOf(txn, slotsPrefix(op.session))) txn.erase(key);
    abandonHolds(txn, op.session);
    abandonMoves(txn, op.session);
    dropPins(txn, op.session);
    txn.erase(sessionKey(op.session));
    txn.put(kEpochKey, encodeNumber(counter(txn, kEpochKey) + 1));
  }
  size_t most = kHoldsEndedAtOnce;
  for (auto relation : {Relation::kWriter, Relation::kOrphan}) {
    auto held = inodesOf(txn, relation, op.session, most);
    for (InodeId inode : held) {
      // If the MDS has taken the mark over, its size recovery writes the record.
      if (relation == Relation::kWriter && !related(txn, relation, kMdsItself, inode))
        logForBackups(txn, command, {.type = ChangeType::kClose, .target = inode});
      releaseHold(txn, op.session, inode, command.now);
    }
    most -= held.size();
  }
  bool more = !inodesOf(txn, Relation::kWriter, op.session, 1).empty() ||
              !inodesOf(txn, Relation::kOrphan, op.session, 1).empty();
  return Outcome{.value = more};
}

}  // namespace trainfs::mds
