#include "mds/state/model/command_record.h"

#include <kj/debug.h>

#include <algorithm>

#include "mds/state/model/record_codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kCommandVersionOldest = 5;
constexpr uint8_t kCommandVersionNewest = kCommandVersion + kFeatureLevelMax;
static_assert(kCommandBytesMax <= kStoredStringBytesMax);

void batchedChangeFields(auto& codec, auto& change) {
  using Kind = BatchedChange::Kind;
  codec(change.kind, change.directory, change.inode);
  codec.require(change.kind <= Kind::kUnlinkExtra &&
                (!change.needsWriteBehind() ||
                 codec.version() >= kCommandVersion + change.featureLevel()));
  if (change.changesEntry()) codec(change.name);
  if (change.isMutation()) codec(change.uid, change.gid, change.time);
  if (change.kind == Kind::kCreate) codec(change.permissions, change.writing);
  if (change.kind == Kind::kReport) codec(change.report);
  if (change.kind == Kind::kMkdir) codec(change.permissions);
  if (change.kind == Kind::kSymlink) codec(change.target);
  if (auto& set = change.attributes; change.kind == Kind::kSetAttr)
    codec(set.mask, set.mode, set.uid, set.gid, set.atime, set.mtime);
  if (change.keepsInode()) codec(change.otherDirectory);
  if (change.kind == Kind::kRename) codec(change.newName, change.replaced);
}

template <typename... Ops>
bool decodeOperation(uint8_t number, RecordDecoder& decoder, std::variant<Ops...>& op) {
  return ((number == Ops::kNumber && (decoder(op.template emplace<Ops>()), true)) || ...);
}

}  // namespace

// Operations and their parts list their own fields. The other types here have further uses. This is
// outside the unnamed namespace so that RecordCodec finds it.
template <typename T>
void fields(auto& codec, T& op) {
  if constexpr (OneOf<T, Origin>)
    originFields(codec, op);
  else if constexpr (OneOf<T, BucketLink>)
    bucketLinkFields(codec, op);
  else if constexpr (OneOf<T, OstCommits>)
    ostCommitsFields(codec, op);
  else if constexpr (OneOf<T, DirectoryTotals>)
    for (const auto counter : kTotalsCounters) codec(op.*counter);
  else if constexpr (OneOf<T, BatchedChange>)
    batchedChangeFields(codec, op);
  else if constexpr (OneOf<T, UsedElsewhere>)
    codec(op.id, op.bytes, op.inodes);
  else if constexpr (OneOf<T, DirectoryStripe>)
    codec(op.first, op.mdt);
  else
    T::fields(codec, op);
}

std::string encodeCommand(const Command& command) {
  const FeatureLevel ofTrash = command.trashing.removals.empty() ? 0 : kLevelTrash;
  RecordEncoder encoder(
      static_cast<uint8_t>(kCommandVersion + std::max(featureLevelOf(command.op), ofTrash)));
  const auto number = operationNumberOf(command.op);
  encoder(number, command.session, command.slot, command.sequence, command.identity, command.now);
  std::visit([&](const auto& op) { encoder(op); }, command.op);
  encoder.since(kTrashVersion, command.trashing);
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
  bool known = decodeOperation(number, decoder, command.op);
  decoder.since(kTrashVersion, command.trashing);
  KJ_REQUIRE(version >= kCommandVersionOldest && known && decoder.finished(), "corrupt command",
             bytes.size(), number);
  if (const auto* raise = std::get_if<RaiseLevelOp>(&command.op)) {
    KJ_REQUIRE(raise->floor <= kFeatureLevelMax, "corrupt command", raise->floor);
  }
  return command;
}

}  // namespace trainfs::mds
