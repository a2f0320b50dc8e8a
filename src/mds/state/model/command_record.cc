#include "mds/state/model/command_record.h"

#include <kj/debug.h>

#include <algorithm>

#include "mds/state/model/record_codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kCommandVersion = 9, kCommandVersionOldest = 5;  // at feature level 0
constexpr uint8_t kCommandVersionNewest = kCommandVersion + kFeatureLevelMax;
constexpr uint8_t kSafeBucketsVersion = kCommandVersion + kLevelSafeBuckets;
static_assert(kCommandBytesMax <= kStoredStringBytesMax);

bool needsSafeBuckets(const Operation& op) {
  if (const auto* store = std::get_if<StoreBucketLinkOp>(&op)) return !store->link.endpoint.empty();
  if (const auto* remove = std::get_if<RemoveImportedOp>(&op)) return remove->within != kNoInode;
  if (const auto* release = std::get_if<ReleaseDataOp>(&op)) return release->isCurrent;
  return isOneOf<UpdateVersionsOp, PinOriginsOp, AdoptOp, BeginFillsOp, EndFillsOp>(op);
}

// A command has the version of the lowest feature level that can apply it. A program below that
// level stops at the command instead of misreading it.
uint8_t commandVersionOf(const Operation& op) {
  // The first byte of a configuration is its version; version 2 lists lost targets, version 3
  // has settings for replication, and version 4 for relocation.
  const auto* configure = std::get_if<ConfigureOp>(&op);
  if (configure != nullptr && configure->config.starts_with('\2'))
    return kCommandVersion + kLevelLostOsts;
  if (std::holds_alternative<StoreChainsOp>(op) ||
      (configure != nullptr && configure->config.starts_with('\3')))
    return kCommandVersion + kLevelReplication;
  const auto* batch = std::get_if<BatchOp>(&op);
  if (batch != nullptr && std::ranges::any_of(batch->changes, &BatchedChange::needsWriteBehind))
    return kCommandVersion + kLevelWriteBehind;
  if (isOneOf<HoldDirectoryOp, BatchOp>(op)) return kCommandVersion + kLevelAsyncDirops;
  if (isOneOf<BeginMoveOp, PlaceMoveOp, SwapLayoutOp, EndMoveOp, SplitComponentOp, HeatOp>(op) ||
      (configure != nullptr && configure->config.starts_with('\4')))
    return kCommandVersion + kLevelRelocation;
  if (isOneOf<IdleSessionOp, CountTotalsOp, PassTotalsOp, ReceiveTotalsOp, AcknowledgeTotalsOp>(op))
    return kCommandVersion + kLevelScale;
  if (needsSafeBuckets(op)) return kSafeBucketsVersion;
  if (isOneOf<StoreBucketLinkOp, ImportOp, RemoveImportedOp, ForgetOriginsOp, BeginFillOp,
              CommitFillOp, ReleaseDataOp, BeginExportOp, CommitExportOp>(op))
    return kCommandVersion + kLevelBuckets;
  if (isOneOf<StoreOstCommitsOp>(op)) return kCommandVersion + kLevelOstCommits;
  if (isOneOf<BufferWritesOp>(op)) return kCommandVersion + kLevelWriteBehind;
  if (isOneOf<BindSessionOp, StoreKeysOp>(op)) return kCommandVersion + kLevelKeys;
  if (isOneOf<TreeOp, UnchargeOp, InterruptMoveOp, RaiseGrantEraOp>(op))
    return kCommandVersion + kLevelOwnedSnapshots;
  const auto* set = std::get_if<SetAttrOp>(&op);
  if (isOneOf<CloneOp, UnshareOp, SwapSharedOp, KeepReplacedOp, ReleaseReplacedOp>(op) ||
      (set != nullptr && (set->mask & (kAddMarks | kRemoveMarks)) != 0))
    return kCommandVersion + kLevelSnapshots;
  const auto* raise = std::get_if<RaiseLevelOp>(&op);
  if (raise == nullptr) return kCommandVersion;
  return static_cast<uint8_t>(kCommandVersion + std::max<FeatureLevel>(raise->floor, 1));
}

void quotaKindField(auto& codec, auto& kind) {
  codec(kind);
  codec.require(kind <= QuotaKind::kProject);
}

void batchedChangeFields(auto& codec, auto& change) {
  using Kind = BatchedChange::Kind;
  codec(change.kind, change.directory, change.inode);
  const bool hasAllKinds = codec.version() >= kCommandVersion + kLevelWriteBehind;
  codec.require(change.kind <= (hasAllKinds ? Kind::kSetAttr : Kind::kReturnHold));
  if (change.changesEntry()) codec(change.name);
  if (change.isMutation()) codec(change.uid, change.gid, change.time);
  if (change.kind == Kind::kCreate) codec(change.permissions, change.writing);
  if (change.kind == Kind::kReport) codec(change.report);
  if (change.kind == Kind::kMkdir) codec(change.permissions);
  if (change.kind == Kind::kSymlink) codec(change.target);
  if (auto& set = change.attributes; change.kind == Kind::kSetAttr)
    codec(set.mask, set.mode, set.uid, set.gid, set.atime, set.mtime);
}

// An operation's number is its place in the variant.
template <size_t... kNumbers>
bool decodeOperation(uint8_t number, RecordDecoder& decoder, Operation& op,
                     std::index_sequence<kNumbers...>) {
  return ((number == kNumbers && (decoder(op.emplace<kNumbers>()), true)) || ...);
}

}  // namespace

// What each operation and each part of one is made of, in the order of the bytes. It is outside the
// unnamed namespace so that RecordCodec finds it.
template <typename T>
void fields(auto& codec, T& op) {
  if constexpr (OneOf<T, CreateOp>)
    codec(op.parent, op.name, op.mode, op.umask, op.device, op.target, op.exclusive, op.writing,
          op.unnamed, op.linkable, op.newInode, op.layout);
  else if constexpr (OneOf<T, Origin>)
    originFields(codec, op);
  else if constexpr (OneOf<T, BucketLink>)
    bucketLinkFields(codec, op);
  else if constexpr (OneOf<T, StoreBucketLinkOp>)
    codec(op.link, op.mustExist), codec.since(kSafeBucketsVersion, op.link.endpoint);
  else if constexpr (OneOf<T, ImportedFile>)
    codec(op.name, op.origin, op.mtimeSeconds, op.exported, op.newInode, op.replaced);
  else if constexpr (OneOf<T, ImportOp>)
    codec(op.directory, op.uid, op.gid, op.mode, op.layout, op.files, op.holders);
  else if constexpr (OneOf<T, RemoveImportedOp>)
    codec(op.unlink, op.origin, op.onlyReleased),
        codec.since(kSafeBucketsVersion, op.within, op.parents);
  else if constexpr (OneOf<T, ForgetOriginsOp>)
    codec(op.bucket, op.files);
  else if constexpr (OneOf<T, BeginFillOp>)
    codec(op.inode, op.origin, op.newInode, op.layout);
  else if constexpr (OneOf<T, CommitFillOp>)
    codec(op.inode, op.fill, op.origin);
  else if constexpr (OneOf<T, ReleaseDataOp>)
    codec(op.inode, op.origin), codec.since(kSafeBucketsVersion, op.isCurrent);
  else if constexpr (OneOf<T, BeginFillsOp, EndFillsOp>)
    codec(op.fills);
  else if constexpr (OneOf<T, EndedFill>)
    codec(op.commit, op.generation);
  else if constexpr (OneOf<T, VersionUpdate>)
    codec(op.inode, op.origin, op.version);
  else if constexpr (OneOf<T, PinOriginsOp>)
    codec(op.origin, op.files);
  else if constexpr (OneOf<T, AdoptOp>)
    codec(op.inode, op.origin, op.attempt, op.begins, op.isEqual, op.mtimeSeconds);
  else if constexpr (OneOf<T, BeginExportOp>)
    codec(op.inode, op.bucket, op.key, op.attempt);
  else if constexpr (OneOf<T, CommitExportOp>)
    codec(op.inode, op.exportId, op.attempt, op.origin);
  else if constexpr (OneOf<T, LinkOp>)
    codec(op.inode, op.parent, op.name);
  else if constexpr (OneOf<T, UnlinkOp, RmdirOp>)
    codec(op.parent, op.name, op.holders);
  else if constexpr (OneOf<T, RenameOp>)
    codec(op.parent, op.name, op.newParent, op.newName, op.noReplace, op.exchange, op.holders),
        codec.since(7, op.whiteout, op.newInode);
  else if constexpr (OneOf<T, SetAttrOp>)
    codec(op.inode, op.mask, op.mode, op.uid, op.gid, op.sizeBytes, op.atime, op.mtime, op.flags,
          op.keepBytes),
        codec.since(7, op.project);
  else if constexpr (OneOf<T, SetXattrOp>)
    codec(op.inode, op.name, op.value, op.create, op.replace);
  else if constexpr (OneOf<T, RemoveXattrOp>)
    codec(op.inode, op.name);
  else if constexpr (OneOf<T, SetLayoutOp>)
    codec(op.inode, op.layout, op.create, op.replace);
  else if constexpr (OneOf<T, ReportOp>)
    codec(op.inode, op.sizeBytes, op.usedBytes, op.mtime, op.exists, op.stillWriting,
          op.killPrivileges, op.settings, op.overtaken);
  else if constexpr (OneOf<T, OpenWriteOp, ReleaseOp>)
    codec(op.inode);
  else if constexpr (OneOf<T, InstantiateOp>)
    codec(op.inode, op.component, op.chains);
  else if constexpr (OneOf<T, OpenSessionOp>)
    codec(op.clientName), codec.since(9, op.writesBack);
  else if constexpr (OneOf<T, EndSessionOp, BufferWritesOp>)
    codec(op.session);
  else if constexpr (OneOf<T, LapseOp>)
    codec(op.session, op.lapsed);
  else if constexpr (OneOf<T, IdleSessionOp>)
    codec(op.session, op.opens);
  else if constexpr (OneOf<T, ReapedOp>)
    codec(op.inode, op.generation);
  else if constexpr (OneOf<T, RegisterOstOp>)
    codec(op.index, op.uuid, op.host, op.ports, op.start, op.acceptedStart, op.olderCopy),
        codec.since(8, op.node, op.rack);
  else if constexpr (OneOf<T, RegisterChangelogOp>)
    codec(op.name);
  else if constexpr (OneOf<T, DeregisterChangelogOp>)
    codec(op.user);
  else if constexpr (OneOf<T, ClearChangelogOp>)
    codec(op.user, op.upTo);
  else if constexpr (OneOf<T, BeginTruncationOp>)
    codec(op.set, op.slot, op.sequence);
  else if constexpr (OneOf<T, AccessedOp, UpdateVersionsOp>)
    codec(op.files);
  else if constexpr (OneOf<T, EndTruncationOp>)
    codec(op.inode, op.error);
  else if constexpr (OneOf<T, SetQuotaOp>)
    quotaKindField(codec, op.kind),
        codec(op.id, op.bytesSoft, op.bytesHard, op.inodesSoft, op.inodesHard);
  else if constexpr (OneOf<T, SetQuotaGraceOp>)
    quotaKindField(codec, op.kind), codec(op.bytesSeconds, op.inodesSeconds);
  else if constexpr (OneOf<T, MendOp>)
    codec(op.key, op.bytes, op.inodes, op.newInode);
  else if constexpr (OneOf<T, PrepareOp>)
    codec(op.transaction, op.parts);
  else if constexpr (OneOf<T, SettleOp>)
    codec(op.transaction, op.decided, op.holders, op.copies);
  else if constexpr (OneOf<T, DecideOp>)
    codec(op.transaction, op.asked, op.parts, op.holders, op.others, op.inode, op.replaced,
          op.lastLink, op.runs);
  else if constexpr (OneOf<T, ForgetDecisionOp>)
    codec(op.transaction);
  else if constexpr (OneOf<T, RegisterMdtOp>)
    codec(op.index, op.id, op.servers);
  else if constexpr (OneOf<T, CountElsewhereOp>)
    quotaKindField(codec, op.kind), codec(op.used);
  else if constexpr (OneOf<T, ConfigureOp>)
    codec(op.config);
  else if constexpr (OneOf<T, WriteOp>)
    codec(op.inode, op.offsetBytes, op.data, op.killPrivileges, op.atEnd);
  else if constexpr (OneOf<T, RaiseGrantEraOp>)
    codec(op.era);
  else if constexpr (OneOf<T, RaiseLevelOp>)
    codec(op.floor, op.level);
  else if constexpr (OneOf<T, StoreChainsOp>)
    codec(op.rows);
  else if constexpr (OneOf<T, StoreOstCommitsOp>)
    codec(op.osts);
  else if constexpr (OneOf<T, OstCommits>)
    ostCommitsFields(codec, op);
  else if constexpr (OneOf<T, HoldDirectoryOp>)
    codec(op.directory, op.first, op.layouts);
  else if constexpr (OneOf<T, BatchOp>)
    codec(op.changes, op.holders);
  else if constexpr (OneOf<T, BeginMoveOp>)
    codec(op.inode, op.token, op.target, op.generation);
  else if constexpr (OneOf<T, PlaceMoveOp>)
    codec(op.inode, op.token, op.component, op.chains);
  else if constexpr (OneOf<T, SwapLayoutOp>)
    codec(op.inode, op.token, op.exists);
  else if constexpr (OneOf<T, EndMoveOp>)
    codec(op.inode, op.token);
  else if constexpr (OneOf<T, InterruptMoveOp>)
    codec(op.inode, op.mover, op.token);
  else if constexpr (OneOf<T, SplitComponentOp>)
    codec(op.inode, op.generation, op.component, op.atBytes, op.chains);
  else if constexpr (OneOf<T, HeatOp>)
    codec(op.updates);
  else if constexpr (OneOf<T, BindSessionOp>)
    codec(op.session, op.keyId, op.secret);
  else if constexpr (OneOf<T, StoreKeysOp>)
    codec(op.baseVersion, op.policy, op.records);
  else if constexpr (OneOf<T, CloneOp>)
    codec(op.source, op.target, op.settings, op.caller, op.seal);
  else if constexpr (OneOf<T, UnshareOp>)
    codec(op.inode);
  else if constexpr (OneOf<T, SwapSharedOp>)
    codec(op.swap, op.sharing, op.clones);
  else if constexpr (OneOf<T, KeepReplacedOp>)
    codec(op.untilSeconds);
  else if constexpr (OneOf<T, ReleaseReplacedOp>)
    codec(op.keys);
  else if constexpr (OneOf<T, TreeOp>)
    codec(op.actions, op.isRestricted);
  else if constexpr (OneOf<T, UnchargeOp>)
    codec(op.inodes, op.next);
  else if constexpr (OneOf<T, PassTotalsOp>)
    codec(op.directories);
  else if constexpr (OneOf<T, ReceiveTotalsOp>)
    codec(op.sender, op.shares, op.first, op.end);
  else if constexpr (OneOf<T, AcknowledgeTotalsOp>)
    codec(op.shares);
  else if constexpr (OneOf<T, TotalsShare>)
    codec(op.id, op.totals);
  else if constexpr (OneOf<T, DirectoryTotals>)
    for (const auto counter : kTotalsCounters) codec(op.*counter);
  else if constexpr (OneOf<T, TreeAction>)
    codec(op.kind, op.directory, op.name, op.source, op.inode, op.mtime, op.holders),
        codec.require(op.kind <= TreeAction::kUnseal);
  else if constexpr (OneOf<T, Identity>)
    codec(op.uid, op.gid, op.groups);
  else if constexpr (OneOf<T, Accessed>)
    codec(op.inode, op.time, op.settings);
  else if constexpr (OneOf<T, BatchedChange>)
    batchedChangeFields(codec, op);
  else if constexpr (OneOf<T, UsedElsewhere>)
    codec(op.id, op.bytes, op.inodes);
  else if constexpr (OneOf<T, Parts>)
    codec(op.entries, op.inodes, op.newInodes, op.stripes, op.copies, op.movesDirectories);
  else if constexpr (OneOf<T, EntryPart>)
    codec(op.directory, op.name, op.place, op.before, op.after, op.type);
  else if constexpr (OneOf<T, InodePart>)
    codec(op.inode, op.lost, op.gained);
  else if constexpr (OneOf<T, NewInodePart>)
    codec(op.inode, op.record, op.xattrs);
  else if constexpr (OneOf<T, StripesPart>)
    codec(op.directory, op.before, op.after, op.mtime, op.ctime, op.first, op.end, op.entries);
  else if constexpr (OneOf<T, DirectoryStripe>)
    codec(op.first, op.mdt);
  else
    static_assert(OneOf<T, TrimChangelogOp, CountTotalsOp>, "an operation without its fields");
}

std::string encodeCommand(const Command& command) {
  RecordEncoder encoder(commandVersionOf(command.op));
  const auto number = static_cast<uint8_t>(command.op.index());
  encoder(number, command.session, command.slot, command.sequence, command.identity, command.now);
  std::visit([&](const auto& op) { encoder(op); }, command.op);
  return encoder.take();
}

Command decodeCommand(std::string_view bytes) {
  Command command;
  RecordDecoder decoder(bytes);
  const uint8_t version = decoder.version();
  KJ_REQUIRE(version <= kCommandVersionNewest,
             "the command has a newer version than this program supports", version,
             kCommandVersionNewest);
  uint8_t number = 0;
  decoder(number, command.session, command.slot, command.sequence, command.identity, command.now);
  bool known = decodeOperation(number, decoder, command.op,
                               std::make_index_sequence<std::variant_size_v<Operation>>());
  KJ_REQUIRE(version >= kCommandVersionOldest && known && decoder.finished(), "corrupt command",
             bytes.size(), number);
  if (const auto* raise = std::get_if<RaiseLevelOp>(&command.op)) {
    KJ_REQUIRE(raise->floor <= kFeatureLevelMax, "corrupt command", raise->floor);
  }
  return command;
}

}  // namespace trainfs::mds
