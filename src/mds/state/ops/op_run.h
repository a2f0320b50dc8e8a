// run() of every operation of the state machine, one per file op_*.cc. Each checks everything
// before it changes anything: an error leaves the transaction as it was. What they may depend on is
// the command and the transaction, nothing else. Called by apply() alone.
#pragma once

#include "mds/state/model/command.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

Result<Outcome> run(const CreateOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const LinkOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const UnlinkOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const RmdirOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const RenameOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const SetAttrOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const SetXattrOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const RemoveXattrOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const SetLayoutOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const InstantiateOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ReportOp& op, const Command& command, Txn& txn);
// The same, for a caller that knows the session's write mark and how to remove it.
Result<Outcome> applyReport(const ReportOp& op, const Command& command, Txn& txn,
                            const std::function<void()>& removeMark);
Result<Outcome> run(const WriteOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const OpenWriteOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ReleaseOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const OpenSessionOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const EndSessionOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const LapseOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const IdleSessionOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ReapedOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const RegisterOstOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const RegisterChangelogOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const DeregisterChangelogOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ClearChangelogOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const TrimChangelogOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const BeginTruncationOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const EndTruncationOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const AccessedOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const SetQuotaOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const SetQuotaGraceOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const CountElsewhereOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const MendOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const PrepareOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const SettleOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const DecideOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ForgetDecisionOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const RegisterMdtOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ConfigureOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const RaiseGrantEraOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const RaiseLevelOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const StoreOstCommitsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const StoreChainsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const HoldDirectoryOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const BatchOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const BeginMoveOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const PlaceMoveOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const SwapLayoutOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const InterruptMoveOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const EndMoveOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const SplitComponentOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const HeatOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const StoreBucketLinkOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ForgetOriginsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ImportOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const RemoveImportedOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const BeginFillOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const CommitFillOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ReleaseDataOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const BeginExportOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const CommitExportOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const UpdateVersionsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const PinOriginsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const AdoptOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const BeginFillsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const EndFillsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const BufferWritesOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const PinSnapshotOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const BindSessionOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const StoreKeysOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const CloneOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const UnshareOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const SwapSharedOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const KeepReplacedOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ReleaseReplacedOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const TreeOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const TrashOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const UnchargeOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const CountTotalsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const PassTotalsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const ReceiveTotalsOp& op, const Command& command, Txn& txn);
Result<Outcome> run(const AcknowledgeTotalsOp& op, const Command& command, Txn& txn);
// A SetAttrOp with kAddMarks or kRemoveMarks.
Result<Outcome> changeMarks(const SetAttrOp& op, const Command& command, Txn& txn);

// Whichever it is.
inline Result<Outcome> runAny(const Command& command, Txn& txn) {
  return std::visit([&](const auto& op) { return run(op, command, txn); }, command.op);
}

}  // namespace trainfs::mds
