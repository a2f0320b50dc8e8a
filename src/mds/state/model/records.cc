#include "mds/state/model/records.h"

#include <kj/debug.h>

#include "auth/grants.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/ost_commits_record.h"
#include "mds/state/model/record_codec.h"
#include "striping/layout_record.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kInodeVersion = 7, kInodeVersionOldest = 4;
constexpr uint8_t kSlotVersion = 1;
constexpr uint8_t kMdtVersion = 1;
constexpr uint8_t kSessionVersion = 3, kSessionVersionWithKey = 4, kSessionVersionIdle = 5;
constexpr uint8_t kOstVersion = 3, kOstVersionOldest = 2;

constexpr size_t kRecordTextBytesMax = 256 * kKiB;  // a layout of kStripesMax stripes needs 32 KiB

void requireVersion(uint8_t version, uint8_t known, const char* what, uint64_t id,
                    uint8_t oldest = 1) {
  KJ_REQUIRE(version <= known, "the record has a newer version than this program supports", what,
             id, version, known);
  KJ_REQUIRE(version >= oldest, "corrupt record: invalid version", what, id, version);
}

void inodeFields(auto& codec, auto& record) {
  auto& a = record.attributes;
  codec(a.mode, a.uid, a.gid, a.links, a.sizeBytes, a.usedBytes, a.device, a.flags);
  codec(a.atime, a.mtime, a.ctime, a.btime, a.settings, a.acls);
  codec.flag(record.linkable);
  codec(record.parent, record.place, record.hashSeed);
  codec.text(record.target, kSymlinkBytesMax);
  codec.text(record.layout, kRecordTextBytesMax);
  codec.since(5, a.project, a.absentXattrs);
  codec.since(6, a.setAt);
  if (codec.version() < 7) return;
  codec.shortList(record.stripes, kDirectoryStripesMax,
                  [&](auto& stripe) { codec(stripe.first, stripe.mdt); });
}

void sessionFields(auto& codec, auto& session) {
  codec(session.epoch);
  codec.text(session.clientName, kClientNameBytesMax);
  codec.since(2, session.lapsed);
  codec.since(3, session.writesBack);
  if (codec.version() < kSessionVersionWithKey) return;
  codec(session.keyId);
  codec.require(session.keyId != 0 || session.idleOpens.has_value());
  codec.text(session.secret, auth::kSessionSecretBytes);
  if (session.idleOpens)
    codec.shortList(*session.idleOpens, kIdleOpensMax, [&](auto& inode) { codec(inode); });
}

void ostFields(auto& codec, auto& ost) {
  codec(ost.index, ost.chainVersion, ost.start);
  codec.text(ost.uuid, kOstTextBytesMax);
  codec.text(ost.host, kOstTextBytesMax);
  codec.shortList(ost.ports, SIZE_MAX, [&](auto& port) { codec(port); });
  if (codec.version() < 3) return;
  codec.text(ost.node, kOstTextBytesMax);
  codec.text(ost.rack, kOstTextBytesMax);
}

void mdtFields(auto& codec, auto& mdt) {
  codec(mdt.index, mdt.id);
  codec.shortList(mdt.servers, SIZE_MAX,
                  [&](auto& server) { codec.text(server, kOstTextBytesMax); });
}

}  // namespace

std::string encodeInode(const InodeRecord& record) {
  RecordEncoder encoder(kInodeVersion);
  inodeFields(encoder, record);
  return encoder.take();
}

InodeRecord decodeInode(InodeId inode, std::string_view bytes) {
  InodeRecord record;
  record.attributes.inode = inode;
  RecordDecoder decoder(bytes);
  requireVersion(decoder.version(), kInodeVersion, "inode", inode.value, kInodeVersionOldest);
  inodeFields(decoder, record);
  if (decoder.version() < 6) record.attributes.setAt = record.attributes.ctime;  // or before
  KJ_REQUIRE(decoder.finished(), "corrupt inode record", inode.value, bytes.size());
  return record;
}

Layout decodeLayoutOf(InodeId inode, std::string_view layoutRecord) {
  auto layout = striping::decodeLayout(layoutRecord);
  KJ_REQUIRE(layout.ok(), "the layout record is corrupt or has a newer version", inode.value,
             layoutRecord.size());
  return *std::move(layout);
}

Layout decodeLayoutOf(const InodeRecord& record) {
  return decodeLayoutOf(record.attributes.inode, record.layout);
}

std::string encodeEntry(const EntryRecord& entry) {
  return Writer().put(entry.inode.value).put(entry.mdt).put(entry.type).take();
}

EntryRecord decodeEntry(std::string_view bytes) {
  Reader reader(bytes);
  EntryRecord entry{{reader.get<uint64_t>()}, reader.get<uint16_t>(), reader.get<uint8_t>()};
  KJ_REQUIRE(reader.finished(), "corrupt directory entry", bytes.size());
  return entry;
}

std::string encodeSlot(const SlotRecord& slot) {
  const auto& outcome = slot.outcome;
  const auto error = static_cast<uint16_t>(outcome.error);
  RecordEncoder encoder(kSlotVersion);
  encoder(slot.sequence, error, outcome.inode, outcome.existed, outcome.value);
  return encoder.take();
}

SlotRecord decodeSlot(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  requireVersion(decoder.version(), kSlotVersion, "slot", 0);
  SlotRecord slot;
  uint16_t error = 0;
  decoder(slot.sequence, error, slot.outcome.inode, slot.outcome.existed, slot.outcome.value);
  slot.outcome.error = error;
  KJ_REQUIRE(decoder.finished(), "corrupt reply slot record", bytes.size());
  return slot;
}

std::string encodeSession(const SessionRecord& session) {
  const uint8_t awake = session.keyId != 0 ? kSessionVersionWithKey : kSessionVersion;
  RecordEncoder encoder(session.idleOpens ? kSessionVersionIdle : awake);
  sessionFields(encoder, session);
  return encoder.take();
}

SessionRecord decodeSession(SessionId id, std::string_view bytes) {
  RecordDecoder decoder(bytes);
  requireVersion(decoder.version(), kSessionVersionIdle, "session", id.value);
  SessionRecord session{.id = id};
  if (decoder.version() == kSessionVersionIdle) session.idleOpens.emplace();
  sessionFields(decoder, session);
  KJ_REQUIRE(decoder.finished(), "corrupt session record", id.value, bytes.size());
  return session;
}

std::string encodeOst(const OstRecord& ost) {
  RecordEncoder encoder(kOstVersion);
  ostFields(encoder, ost);
  return encoder.take();
}

OstRecord decodeOst(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  requireVersion(decoder.version(), kOstVersion, "OST", 0, kOstVersionOldest);
  OstRecord ost;
  ostFields(decoder, ost);
  KJ_REQUIRE(ost.ports.size() <= kOstPortsMax, "corrupt OST record: too many ports", ost.index);
  KJ_REQUIRE(decoder.finished(), "corrupt OST record", ost.index, bytes.size());
  return ost;
}

constexpr uint8_t kOstCommitsVersion = 1;

std::string encodeOstCommits(const OstCommits& ost) {
  RecordEncoder encoder(kOstCommitsVersion);
  ostCommitsFields(encoder, ost);
  return encoder.take();
}

OstCommits decodeOstCommits(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  requireVersion(decoder.version(), kOstCommitsVersion, "OST commits", 0, kOstCommitsVersion);
  OstCommits ost;
  ostCommitsFields(decoder, ost);
  KJ_REQUIRE(decoder.finished(), "corrupt record of an OST's commits", ost.index, bytes.size());
  return ost;
}

std::string encodeMdt(const MdtRecord& mdt) {
  RecordEncoder encoder(kMdtVersion);
  mdtFields(encoder, mdt);
  return encoder.take();
}

MdtRecord decodeMdt(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  requireVersion(decoder.version(), kMdtVersion, "MDT", 0);
  MdtRecord mdt;
  mdtFields(decoder, mdt);
  KJ_REQUIRE(mdt.servers.size() <= kMdtServersMax, "corrupt MDT record: too many servers",
             mdt.index);
  KJ_REQUIRE(decoder.finished(), "corrupt MDT record", mdt.index, bytes.size());
  return mdt;
}

std::string encodeTime(Time time) {
  return Writer().put(time.seconds).put(time.nanoseconds).take();
}

Time decodeTime(std::string_view bytes) {
  Reader reader(bytes);
  Time time{.seconds = reader.get<int64_t>(), .nanoseconds = reader.get<uint32_t>()};
  KJ_REQUIRE(reader.finished(), "corrupt timestamp record", bytes.size());
  return time;
}

std::string encodeNumber(uint64_t number) {
  return Writer().put(number).take();
}

std::string encodePosition(const LogPosition& position) {
  return Writer().put(position.index).put(position.term).take();
}

LogPosition decodePosition(std::string_view bytes) {
  Reader reader(bytes);
  LogPosition position{.index = reader.get<uint64_t>(), .term = reader.get<uint64_t>()};
  KJ_REQUIRE(reader.finished(), "corrupt log position record", bytes.size());
  return position;
}

uint64_t decodeNumber(std::string_view key, std::string_view bytes) {
  Reader reader(bytes);
  auto number = reader.get<uint64_t>();
  KJ_REQUIRE(reader.finished(), "corrupt number record", std::string(key), bytes.size());
  return number;
}

}  // namespace trainfs::mds
