// One of each operation that the MDT's log may hold, with nothing left at its default where it
// could be lost unseen.
#pragma once

#include <sys/stat.h>

#include <string>
#include <utility>
#include <vector>

#include "mds/state/model/command.h"
#include "striping/placement.h"

namespace trainfs::mds {

// The changes of kLevelSmallFiles.
inline BatchOp batchOfRenames() {
  using Kind = BatchedChange::Kind;
  BatchOp op{.changes = {{Kind::kRename, {1}, {2}, "a", 3, 4, {5, 6}},
                         {Kind::kLink, {1}, {2}, "c", 3, 4, {5, 6}},
                         {Kind::kUnlinkExtra, {7}, {2}, "b", 3, 4, {5, 6}}}};
  op.changes[0].otherDirectory = op.changes[1].otherDirectory = {7};
  op.changes[0].newName = "b";
  op.changes[0].replaced = {8};
  op.changes[2].otherDirectory = {1};
  return op;
}

// A command of kLevelTrash with the parts of the trash, and a decision on what it removes.
inline Command commandWithTrash() {
  const RemovedName name{RemovedName::kReference, 3, {4, 5}, "h", {6}, 7, 8, 9, 10, 11, 12, "a", 13,
                         {{14, {15, 16}, 17}}};
  const Parts parts{.removals = {{{{1}, "n", 2}, name, true}},
                    .revivals = {{{1}, {2}, {{3}, 4}, 5, {6, 7}}},
                    .restored = {{{8}, "r", 9}}};
  return {{1}, 2, 3, {4, 5, {6}}, {7, 8}, PrepareOp{7, parts}, {{1, 2}, {3, 4}, 5, 6, "h"}};
}

inline std::vector<Operation> oneOfEachOperation() {
  using Kind = BatchedChange::Kind;
  auto layout = *striping::place(
      striping::defaultLayout(),
      {{.index = 0, .active = true, .totalBytes = kGiB, .availableBytes = kGiB}}, 0);
  std::vector<std::pair<InodeId, SessionId>> holders{{{7}, {8}}, {{9}, {10}}};
  Parts parts{{{{1}, "name", 2, {3}, {4}, 5}},
              {{{6}, {{7}, 8}, {{9}, 10}}},
              {{{11}, "record", {{"name", "value"}}}},
              {{{{12}, "record", {{"name", "value"}}},
                {{0, 1}},
                {{0, 2}, {3, 4}},
                {13, 14},
                {15, 16},
                17,
                18,
                {{"key", "entry"}}}},
              {{19}},
              true};
  const Origin origin{"bucket", "a/key", "version", "etag", 1};
  return {CreateOp{{1}, "n", S_IFREG | 0644, 022, 5, "t", false, true, kAnyMdt, Opening::kNot,
                   true, true, {3}, layout},
          LinkOp{{1}, {2}, "n"},
          UnlinkOp{{1}, "n", holders},
          RmdirOp{{1}, "n", holders},
          RenameOp{{1}, "a", {2}, "b", true, true, holders, true, {3}},
          SetAttrOp{{1}, 3, 4, 5, 6, 7, {8, 9}, {-10, 11}, 12, 13, 14},
          SetXattrOp{{1}, "n", std::string("v\0w", 3), true, true},
          RemoveXattrOp{{1}, "n"},
          SetLayoutOp{{1}, layout, true, true},
          ReportOp{{1}, 2, 3, {4, 5}, {{6, 7}, {8, 9}}, true, true, 10, true},
          OpenWriteOp{{1}},
          InstantiateOp{{1}, 2, {{3}, {4}}},
          ReleaseOp{{1}},
          OpenSessionOp{"client", true},
          EndSessionOp{{1}},
          ReapedOp{{1}, 2},
          RegisterOstOp{1, "uuid", "host", {2, 3}, 4, 5, true, "node", "rack"},
          RegisterChangelogOp{"n"},
          DeregisterChangelogOp{1},
          ClearChangelogOp{1, 2},
          TrimChangelogOp{},
          BeginTruncationOp{{{1}, 2, 3, 4, 5, 6, {7, 8}, {9, 10}, 11, 12, 13}, 14, 15},
          EndTruncationOp{{1}, 2},
          AccessedOp{{{{1}, {2, 3}, 4}, {{5}, {6, 7}, 8}}},
          SetQuotaOp{QuotaKind::kGroup, 1, 2, 3, 4, 5},
          SetQuotaGraceOp{QuotaKind::kProject, 1, 2},
          MendOp{"key", -1, 2, {3}},
          PrepareOp{7, parts},
          SettleOp{7, true, {{{1}, {2}}}},
          DecideOp{8, "asked", parts, {{{1}, {2}}}, {1, 2}, {3}, {4}, true},
          ForgetDecisionOp{9},
          RegisterMdtOp{1, 2, {"host:1"}},
          ConfigureOp{"config"},
          CountElsewhereOp{QuotaKind::kGroup, {{1, 2, 3}, {4, 5, 6}}},
          WriteOp{{1}, 2, std::string("d\0e", 3), true, true},
          LapseOp{{1}, true},
          RaiseLevelOp{1, 1},
          StoreChainsOp{{"row", "another"}},
          HoldDirectoryOp{{1}, {1000}, {layout, layout}},
          BatchOp{{{Kind::kCreate, {1}, {1000}, "n", 2, 3, {4, 5}, 0644, true},
                   {.kind = Kind::kReport,
                    .inode = {1000},
                    .report = {{1000}, 2, 3, {4, 5}, {{0, 0}}, true, true, 10, true}},
                   {.kind = Kind::kRelease, .inode = {1000}},
                   {Kind::kUnlink, {1}, {1000}, "n", 2, 3, {6, 7}},
                   {Kind::kMkdir, {1}, {1001}, "d", 2, 3, {6, 7}, 0755},
                   {Kind::kSymlink, {1001}, {1002}, "s", 2, 3, {6, 7}, 0, false, {}, "target"},
                   {.kind = Kind::kSetAttr,
                    .directory = {1001},
                    .inode = {1002},
                    .attributes = {{}, kBatchedAttributes, 0700, 4, 5, 0, {6, 7}, {8, 9}}},
                   {Kind::kRmdir, {1}, {1001}, "d", 2, 3, {6, 7}},
                   {.kind = Kind::kReturnHold, .directory = {1}}},
                  holders},
          BeginMoveOp{{1}, 2, layout, 3},
          PlaceMoveOp{{1}, 2, 3, {{4}, {5}}},
          SwapLayoutOp{{1}, 2, {{0, 1}}},
          EndMoveOp{{1}, 2},
          SplitComponentOp{{1}, 2, 3, kBlockBytes, {{4}}},
          HeatOp{},
          BindSessionOp{{1}, 2, "secret"},
          StoreKeysOp{1, "policy", {{"Cauth/key/a", "record"}}},
          CloneOp{{1}, {2}, 3, {4, 5, {6, 7}}, true},
          UnshareOp{{1}},
          SwapSharedOp{{{1}, 2, {{0, 1}}}, 3, {{4}, {5}}},
          KeepReplacedOp{1},
          ReleaseReplacedOp{{"key", "another"}},
          TreeOp{{{TreeAction::kRemove, {1}, "n", {2}, {3}, {4, 5}, {{6}, {7}}}}, true},
          UnchargeOp{{{1}, {2}}, "key"},
          InterruptMoveOp{{1}, {2}, 3},
          RaiseGrantEraOp{2},
          BufferWritesOp{{1}},
          IdleSessionOp{{1}, {{2}, {3}}},
          CountTotalsOp{},
          PassTotalsOp{{{1}, {2}}},
          ReceiveTotalsOp{1, {{{{2}, 3}, {4, 5, 6, 7, 8, 9, 10, 11}}}, {{12}, 13}, {{14}, 15}},
          AcknowledgeTotalsOp{{{{{1}, 2}, {3, 4, 5, 6, 7, 8, 9, 10}}}},
          StoreBucketLinkOp{{"bucket", {1}, "s3://bucket/", true, 2, 3, 4}, true},
          ImportOp{{1}, 2, 3, 0644, layout, {{"n", origin, 4, true, {5}, {6}}}, holders},
          RemoveImportedOp{{{1}, "n", holders}, origin, true},
          ForgetOriginsOp{"bucket", {{1}, {2}}},
          BeginFillOp{{1}, origin, {2}, layout},
          CommitFillOp{{1}, {2}, origin},
          ReleaseDataOp{{1}, origin},
          BeginExportOp{{1}, "bucket", "a/key", 2},
          CommitExportOp{{1}, 2, 3, origin},
          StoreOstCommitsOp{{{1, 2, 3, 4}}},
          UpdateVersionsOp{{{{1}, origin, "v2"}}},
          PinOriginsOp{origin, {{1}, {2}}},
          AdoptOp{{1}, origin, 2, true, true, 3},
          BeginFillsOp{{BeginFillOp{{1}, origin, {2}, layout}}},
          EndFillsOp{{EndedFill{{{1}, {2}, origin}, 3}}},
          PinSnapshotOp{{1}, {2}, {3, 4}},
          TrashOp{{{TrashAction::kDestroy, {{1}, "n", 2}},
                   {TrashAction::kRestore, {{1}, "n", 2}, {3}, {4}, {5}, "m", 6},
                   {.kind = TrashAction::kSetMtime, .inode = {7}, .mtime = {8, 9}}},
                  10}};
}

}  // namespace trainfs::mds
