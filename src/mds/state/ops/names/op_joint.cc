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

// What the changelog says of it; here only, where it was asked for.
struct Change {
  const DecideOp& op;

  std::vector<ChangeRecord> operator()(const CreateOp& asked) const {
    return {{.type = ChangeType::kMkdir,
             .target = op.inode,
             .parent = asked.parent,
             .name = asked.name}};
  }
  std::vector<ChangeRecord> operator()(const LinkOp& asked) const {
    return {{.type = ChangeType::kHardlink,
             .target = op.inode,
             .parent = asked.parent,
             .name = asked.name}};
  }
  std::vector<ChangeRecord> operator()(const UnlinkOp& asked) const {
    return removal(ChangeType::kUnlink, asked.parent, asked.name);
  }
  std::vector<ChangeRecord> operator()(const RmdirOp& asked) const {
    return removal(ChangeType::kRmdir, asked.parent, asked.name);
  }
  std::vector<ChangeRecord> operator()(const RenameOp& asked) const {
    ChangeRecord there{.type = ChangeType::kRename,
                       .lastLink = op.lastLink,
                       .target = asked.exchange ? kNoInode : op.replaced,
                       .parent = asked.newParent,
                       .name = asked.newName,
                       .source = op.inode,
                       .sourceParent = asked.parent,
                       .sourceName = asked.name};
    if (!asked.exchange) return {there};
    ChangeRecord back{.type = ChangeType::kRename,
                      .parent = asked.parent,
                      .name = asked.name,
                      .source = op.replaced,
                      .sourceParent = asked.newParent,
                      .sourceName = asked.newName};
    return {there, back};
  }
  std::vector<ChangeRecord> operator()(const auto&) const { return {}; }

  std::vector<ChangeRecord> removal(ChangeType type, InodeId parent,
                                    const std::string& name) const {
    return {{.type = type,
             .lastLink = op.lastLink,
             .target = op.replaced,
             .parent = parent,
             .name = name}};
  }
};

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

  carryOut(op.parts, op.holders, txn, command.now);
  for (auto& change : std::visit(Change{op}, asked.op)) logChange(txn, asked, std::move(change));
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
