#include "mds/state/model/command_record.h"

#include <kj/debug.h>

#include <algorithm>
#include <iterator>
#include <type_traits>

#include "striping/layout_record.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kCommandVersion = 9, kCommandVersionOldest = 5;  // at feature level 0
constexpr uint8_t kCommandVersionNewest = kCommandVersion + kFeatureLevelMax;

template <typename... Ops>
bool isOneOf(const Operation& op) {
  return (std::holds_alternative<Ops>(op) || ...);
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
  if (std::holds_alternative<HoldDirectoryOp>(op) || std::holds_alternative<BatchOp>(op))
    return kCommandVersion + kLevelAsyncDirops;
  if (isOneOf<BeginMoveOp, PlaceMoveOp, SwapLayoutOp, EndMoveOp, SplitComponentOp, HeatOp>(op) ||
      (configure != nullptr && configure->config.starts_with('\4')))
    return kCommandVersion + kLevelRelocation;
  if (isOneOf<BindSessionOp, StoreKeysOp>(op)) return kCommandVersion + kLevelKeys;
  const auto* set = std::get_if<SetAttrOp>(&op);
  if (isOneOf<CloneOp, UnshareOp, SwapSharedOp, KeepReplacedOp, ReleaseReplacedOp>(op) ||
      (set != nullptr && (set->mask & (kAddMarks | kRemoveMarks)) != 0))
    return kCommandVersion + kLevelSnapshots;
  const auto* raise = std::get_if<RaiseLevelOp>(&op);
  if (raise == nullptr) return kCommandVersion;
  return static_cast<uint8_t>(kCommandVersion + std::max<FeatureLevel>(raise->floor, 1));
}

// The same for both ways: what the parts of a change are made of.
void each(auto& codec, auto& part)
  requires std::is_same_v<std::remove_cvref_t<decltype(part)>, EntryPart>
{
  codec(part.directory, part.name, part.place, part.before, part.after, part.type);
}
void each(auto& codec, auto& part)
  requires std::is_same_v<std::remove_cvref_t<decltype(part)>, InodePart>
{
  codec(part.inode, part.lost, part.gained);
}
void each(auto& codec, auto& part)
  requires std::is_same_v<std::remove_cvref_t<decltype(part)>, NewInodePart>
{
  codec(part.inode, part.record, part.xattrs);
}
void each(auto& codec, auto& used)
  requires std::is_same_v<std::remove_cvref_t<decltype(used)>, UsedElsewhere>
{
  codec(used.id, used.bytes, used.inodes);
}
void each(auto& codec, auto& stripe)
  requires std::is_same_v<std::remove_cvref_t<decltype(stripe)>, DirectoryStripe>
{
  codec(stripe.first, stripe.mdt);
}
void each(auto& codec, auto& part)
  requires std::is_same_v<std::remove_cvref_t<decltype(part)>, StripesPart>
{
  codec(part.directory, part.before, part.after, part.mtime, part.ctime, part.first, part.end,
        part.entries);
}
void each(auto& codec, auto& parts)
  requires std::is_same_v<std::remove_cvref_t<decltype(parts)>, Parts>
{
  codec(parts.entries, parts.inodes, parts.newInodes, parts.stripes, parts.copies,
        parts.movesDirectories);
}
void each(auto& codec, auto& change)
  requires std::is_same_v<std::remove_cvref_t<decltype(change)>, BatchedChange>
{
  codec(change.kind, change.directory, change.inode);
  if (change.changesEntry()) codec(change.name, change.uid, change.gid, change.time);
  if (change.kind == BatchedChange::Kind::kCreate) codec(change.permissions, change.writing);
  if (change.kind != BatchedChange::Kind::kReport) return;
  auto& op = change.report;
  codec(op.inode, op.sizeBytes, op.usedBytes, op.mtime, op.exists, op.stillWriting,
        op.killPrivileges, op.settings, op.overtaken);
}

// What each operation is made of, in the order of the bytes; for encoding and decoding alike.
template <typename Codec>
struct Fields {
  Codec& codec;

  void operator()(auto& op) { fields(op); }

 private:
  // The parameter is const when encoding.
  template <typename Op, typename Given>
  static constexpr bool kIs = std::is_same_v<Op, std::remove_const_t<Given>>;

  template <typename Op>
  void fields(Op& op) {
    if constexpr (kIs<CreateOp, Op>)
      codec(op.parent, op.name, op.mode, op.umask, op.device, op.target, op.exclusive, op.writing,
            op.unnamed, op.linkable, op.newInode, op.layout);
    else if constexpr (kIs<LinkOp, Op>)
      codec(op.inode, op.parent, op.name);
    else if constexpr (kIs<UnlinkOp, Op> || kIs<RmdirOp, Op>)
      codec(op.parent, op.name, op.holders);
    else if constexpr (kIs<RenameOp, Op>)
      codec(op.parent, op.name, op.newParent, op.newName, op.noReplace, op.exchange, op.holders),
          codec.since(7, op.whiteout), codec.since(7, op.newInode);
    else if constexpr (kIs<SetAttrOp, Op>)
      codec(op.inode, op.mask, op.mode, op.uid, op.gid, op.sizeBytes, op.atime, op.mtime, op.flags,
            op.keepBytes),
          codec.since(7, op.project);
    else if constexpr (kIs<SetXattrOp, Op>)
      codec(op.inode, op.name, op.value, op.create, op.replace);
    else if constexpr (kIs<RemoveXattrOp, Op>)
      codec(op.inode, op.name);
    else if constexpr (kIs<SetLayoutOp, Op>)
      codec(op.inode, op.layout, op.create, op.replace);
    else if constexpr (kIs<ReportOp, Op>)
      codec(op.inode, op.sizeBytes, op.usedBytes, op.mtime, op.exists, op.stillWriting,
            op.killPrivileges, op.settings, op.overtaken);
    else if constexpr (kIs<OpenWriteOp, Op> || kIs<ReleaseOp, Op>)
      codec(op.inode);
    else if constexpr (kIs<InstantiateOp, Op>)
      codec(op.inode, op.component, op.chains);
    else if constexpr (kIs<OpenSessionOp, Op>)
      codec(op.clientName), codec.since(9, op.writesBack);
    else if constexpr (kIs<EndSessionOp, Op>)
      codec(op.session);
    else if constexpr (kIs<LapseOp, Op>)
      codec(op.session, op.lapsed);
    else if constexpr (kIs<ReapedOp, Op>)
      codec(op.inode, op.generation);
    else if constexpr (kIs<RegisterOstOp, Op>)
      codec(op.index, op.uuid, op.host, op.ports, op.start, op.acceptedStart, op.olderCopy),
          codec.since(8, op.node), codec.since(8, op.rack);
    else if constexpr (kIs<RegisterChangelogOp, Op>)
      codec(op.name);
    else if constexpr (kIs<DeregisterChangelogOp, Op>)
      codec(op.user);
    else if constexpr (kIs<ClearChangelogOp, Op>)
      codec(op.user, op.upTo);
    else if constexpr (kIs<BeginTruncationOp, Op>)
      fields(op.set), codec(op.slot, op.sequence);
    else if constexpr (kIs<AccessedOp, Op>)
      codec(op.files);
    else if constexpr (kIs<EndTruncationOp, Op>)
      codec(op.inode, op.error);
    else if constexpr (kIs<SetQuotaOp, Op>)
      codec(op.kind, op.id, op.bytesSoft, op.bytesHard, op.inodesSoft, op.inodesHard);
    else if constexpr (kIs<SetQuotaGraceOp, Op>)
      codec(op.kind, op.bytesSeconds, op.inodesSeconds);
    else if constexpr (kIs<MendOp, Op>)
      codec(op.key, op.bytes, op.inodes, op.newInode);
    else if constexpr (kIs<PrepareOp, Op>)
      codec(op.transaction, op.parts);
    else if constexpr (kIs<SettleOp, Op>)
      codec(op.transaction, op.decided, op.holders, op.copies);
    else if constexpr (kIs<DecideOp, Op>)
      codec(op.transaction, op.asked, op.parts, op.holders, op.others, op.inode, op.replaced,
            op.lastLink, op.runs);
    else if constexpr (kIs<ForgetDecisionOp, Op>)
      codec(op.transaction);
    else if constexpr (kIs<RegisterMdtOp, Op>)
      codec(op.index, op.id, op.servers);
    else if constexpr (kIs<CountElsewhereOp, Op>)
      codec(op.kind, op.used);
    else if constexpr (kIs<ConfigureOp, Op>)
      codec(op.config);
    else if constexpr (kIs<WriteOp, Op>)
      codec(op.inode, op.offsetBytes, op.data, op.killPrivileges, op.atEnd);
    else if constexpr (kIs<RaiseLevelOp, Op>)
      codec(op.floor, op.level);
    else if constexpr (kIs<StoreChainsOp, Op>)
      codec(op.rows);
    else if constexpr (kIs<HoldDirectoryOp, Op>)
      codec(op.directory, op.first, op.layouts);
    else if constexpr (kIs<BatchOp, Op>)
      codec(op.changes, op.holders);
    else if constexpr (kIs<BeginMoveOp, Op>)
      codec(op.inode, op.token, op.target, op.generation);
    else if constexpr (kIs<PlaceMoveOp, Op>)
      codec(op.inode, op.token, op.component, op.chains);
    else if constexpr (kIs<SwapLayoutOp, Op>)
      codec(op.inode, op.token, op.exists);
    else if constexpr (kIs<EndMoveOp, Op>)
      codec(op.inode, op.token);
    else if constexpr (kIs<SplitComponentOp, Op>)
      codec(op.inode, op.generation, op.component, op.atBytes, op.chains);
    else if constexpr (kIs<HeatOp, Op>)
      codec(op.updates);
    else if constexpr (kIs<BindSessionOp, Op>)
      codec(op.session, op.keyId, op.secret);
    else if constexpr (kIs<StoreKeysOp, Op>)
      codec(op.baseVersion, op.policy, op.records);
    else if constexpr (kIs<CloneOp, Op>)
      codec(op.source, op.target, op.settings, op.caller.uid, op.caller.gid, op.caller.groups,
            op.seal);
    else if constexpr (kIs<UnshareOp, Op>)
      codec(op.inode);
    else if constexpr (kIs<SwapSharedOp, Op>)
      fields(op.swap), codec(op.sharing, op.clones);
    else if constexpr (kIs<KeepReplacedOp, Op>)
      codec(op.untilSeconds);
    else if constexpr (kIs<ReleaseReplacedOp, Op>)
      codec(op.keys);
    else
      static_assert(kIs<TrimChangelogOp, Op>, "an operation without its fields");
  }
};

class Encoder {
 public:
  void operator()(const auto&... values) { (put(values), ...); }
  void since(uint8_t, const auto& value) { put(value); }
  std::string take() { return writer_.take(); }

 private:
  template <typename T>
    requires std::is_integral_v<T>
  void put(T number) {
    if constexpr (std::is_same_v<T, bool>)
      writer_.put(static_cast<uint8_t>(number));
    else
      writer_.put(number);
  }
  void put(const std::string& text) { writer_.putString(text); }
  void put(QuotaKind kind) { writer_.put(static_cast<uint8_t>(kind)); }
  void put(BatchedChange::Kind kind) { writer_.put(static_cast<uint8_t>(kind)); }
  void put(InodeId id) { writer_.put(id.value); }
  void put(SessionId id) { writer_.put(id.value); }
  void put(ChainId id) { writer_.put(id.value); }
  void put(Time time) { writer_.put(time.seconds).put(time.nanoseconds); }
  void put(const Accessed& file) { (*this)(file.inode, file.time, file.settings); }
  template <typename T>
    requires requires(Encoder& encoder, const T& part) { each(encoder, part); }
  void put(const T& part) {
    each(*this, part);
  }
  void put(const Layout& layout) { writer_.putString(striping::encodeLayout(layout)); }
  template <typename A, typename B>
  void put(const std::pair<A, B>& both) {
    put(both.first), put(both.second);
  }
  template <typename T>
  void put(const std::vector<T>& all) {
    writer_.put(static_cast<uint32_t>(all.size()));
    for (const auto& one : all) put(one);
  }

  Writer writer_;
};

class Decoder {
 public:
  explicit Decoder(std::string_view bytes) : reader_(bytes) {}
  void operator()(auto&... values) { (get(values), ...); }
  // Of the command; a field that came with a later one keeps its default.
  void setVersion(uint8_t version) { version_ = version; }
  void since(uint8_t version, auto& value) {
    if (version_ >= version) get(value);
  }
  bool finished() const { return reader_.finished(); }

 private:
  template <typename T>
    requires std::is_integral_v<T>
  void get(T& number) {
    if constexpr (std::is_same_v<T, bool>)
      number = reader_.get<uint8_t>() != 0;
    else
      number = reader_.get<T>();
  }
  void get(std::string& text) { text = reader_.getString(kCommandBytesMax); }
  void get(QuotaKind& kind) {
    auto number = reader_.get<uint8_t>();
    if (number < std::size(kQuotaKinds))
      kind = static_cast<QuotaKind>(number);
    else
      reader_.fail();
  }
  void get(BatchedChange::Kind& kind) {
    kind = static_cast<BatchedChange::Kind>(reader_.get<uint8_t>());
    if (kind > BatchedChange::Kind::kReturnHold) reader_.fail();
  }
  void get(InodeId& id) { id.value = reader_.get<uint64_t>(); }
  void get(SessionId& id) { id.value = reader_.get<uint64_t>(); }
  void get(ChainId& id) { id.value = reader_.get<uint32_t>(); }
  void get(Time& time) {
    time.seconds = reader_.get<int64_t>();
    time.nanoseconds = reader_.get<uint32_t>();
  }
  void get(Accessed& file) { (*this)(file.inode, file.time, file.settings); }
  template <typename T>
    requires requires(Decoder& decoder, T& part) { each(decoder, part); }
  void get(T& part) {
    each(*this, part);
  }
  void get(Layout& layout) {
    auto decoded = striping::decodeLayout(reader_.getString(kCommandBytesMax));
    if (decoded)
      layout = *std::move(decoded);
    else
      reader_.fail();
  }
  template <typename A, typename B>
  void get(std::pair<A, B>& both) {
    get(both.first), get(both.second);
  }
  template <typename T>
  void get(std::vector<T>& all) {
    auto count = reader_.get<uint32_t>();
    for (uint32_t i = 0; i < count && reader_.ok(); ++i) get(all.emplace_back());
  }

  Reader reader_;
  uint8_t version_ = kCommandVersion;
};

// An operation's number is its place in the variant.
template <size_t... kNumbers>
bool decodeOperation(uint8_t number, Decoder& decoder, Operation& op,
                     std::index_sequence<kNumbers...>) {
  Fields<Decoder> fields{decoder};
  return ((number == kNumbers && (fields(op.emplace<kNumbers>()), true)) || ...);
}

}  // namespace

std::string encodeCommand(const Command& command) {
  Encoder encoder;
  const auto& who = command.identity;
  encoder(commandVersionOf(command.op), static_cast<uint8_t>(command.op.index()), command.session,
          command.slot, command.sequence, who.uid, who.gid, who.groups, command.now);
  Fields<Encoder> fields{encoder};
  std::visit([&](const auto& op) { fields(op); }, command.op);
  return encoder.take();
}

Command decodeCommand(std::string_view bytes) {
  Command command;
  auto& who = command.identity;
  Decoder decoder(bytes);
  uint8_t version = 0, number = 0;
  decoder(version);
  KJ_REQUIRE(version <= kCommandVersionNewest,
             "the command has a newer version than this program supports", version,
             kCommandVersionNewest);
  decoder.setVersion(version);
  decoder(number, command.session, command.slot, command.sequence, who.uid, who.gid, who.groups,
          command.now);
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
