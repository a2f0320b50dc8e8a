// Changes that several MDTs have a part in, in two phases. Each of the others promises its part;
// then the MDT that leads the change decides, which does its own part and stores what the client is
// answered; then the others do theirs. Whoever leads an MDT next finds promises and decisions in
// the store, and goes on.
#include <kj/debug.h>

#include "mds/state/accounting/changelog.h"
#include "mds/state/model/command_record.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/ops/op_run.h"
#include "mds/state/txn/parts.h"
#include "mds/state/txn/stripes_part.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

void logDecidedRename(Txn& txn, const Command& asked, const RenameOp& rename, const DecideOp& op) {
  logRename(txn, asked, rename, op.inode, op.replaced, op.lastLink);
  if (!rename.whiteout) return;
  logForBackups(txn, asked,
                {.type = ChangeType::kMknod,
                 .target = rename.newInode,
                 .parent = rename.parent,
                 .name = rename.name});
}

// What the changelog says of it; here only, where it was asked for.
void logDecided(Txn& txn, const Command& asked, const DecideOp& op) {
  if (const auto* create = std::get_if<CreateOp>(&asked.op))
    logEntryChange(txn, asked, creationType(create->mode), *create, op.inode);
  else if (const auto* link = std::get_if<LinkOp>(&asked.op))
    logEntryChange(txn, asked, ChangeType::kHardlink, *link, op.inode);
  else if (const auto* unlink = std::get_if<UnlinkOp>(&asked.op))
    logEntryChange(txn, asked, ChangeType::kUnlink, *unlink, op.replaced, op.lastLink);
  else if (const auto* rmdir = std::get_if<RmdirOp>(&asked.op))
    logEntryChange(txn, asked, ChangeType::kRmdir, *rmdir, op.replaced, op.lastLink);
  else if (const auto* rename = std::get_if<RenameOp>(&asked.op))
    logDecidedRename(txn, asked, *rename, op);
  else if (const auto* set = std::get_if<SetXattrOp>(&asked.op); set != nullptr && !op.runs)
    logForBackups(txn, asked, {.type = ChangeType::kXattr, .target = op.inode, .xattr = set->name});
  else if (std::holds_alternative<MendOp>(asked.op))
    countRepair(txn);
}

std::string encodeMdts(const std::vector<uint16_t>& mdts) {
  Writer writer;
  for (auto mdt : mdts) writer.put(mdt);
  return writer.take();
}

}  // namespace

Result<Outcome> run(const PrepareOp& op, const Command& command, Txn& txn) {
  if (txn.get(promiseKey(op.transaction))) return Errno(kPlanAnew);
  if (auto good = checkParts(op.parts, command, txn); !good) return good.error();
  txn.put(promiseKey(op.transaction), encodeCommand(command));
  for (auto& made : op.parts.newInodes) useNumber(txn, made.inode);
  for (const auto& revival : op.parts.revivals) useNumber(txn, revival.inode);
  return Outcome{};
}

Result<Outcome> run(const SettleOp& op, const Command& command, Txn& txn) {
  auto promised = txn.get(promiseKey(op.transaction));
  if (!promised) return Outcome{};
  auto parts = std::get<PrepareOp>(decodeCommand(*promised).op).parts;
  txn.erase(promiseKey(op.transaction));
  if (!op.decided) return Outcome{};
  carryOut(parts, op.holders, txn, command.now);
  for (auto& copy : op.copies) takeCopy(txn, copy, command.now);
  return Outcome{};
}

// kPlanAnew also if the client's command has been done before: then its slot knows the answer.
Result<Outcome> run(const DecideOp& op, const Command& command, Txn& txn) {
  auto asked = decodeCommand(op.asked);
  bool ofClient = asked.session != kMdsItself;
  if (ofClient && !txn.get(sessionKey(asked.session))) return Errno(ESTALE);
  auto slot = slotKey(asked.session, asked.slot);
  if (auto bytes = txn.get(slot); bytes && decodeSlot(*bytes).sequence >= asked.sequence)
    return Errno(kPlanAnew);
  asked.now = command.now;
  if (auto good = checkParts(op.parts, asked, txn); !good) return good.error();
  if (op.runs) {
    if (auto done = runAny(asked, txn); !done) return done.error();
  }

  logDecided(txn, asked, op);  // while the inode that goes still has its marks
  carryOut(op.parts, op.holders, txn, command.now);
  if (!op.others.empty()) txn.put(decisionKey(op.transaction), encodeMdts(op.others));
  Outcome outcome{.inode = op.inode};
  if (ofClient) txn.put(slot, encodeSlot({asked.sequence, outcome}));
  return outcome;
}

Result<Outcome> run(const ForgetDecisionOp& op, const Command&, Txn& txn) {
  txn.erase(decisionKey(op.transaction));
  return Outcome{};
}

}  // namespace trainfs::mds
