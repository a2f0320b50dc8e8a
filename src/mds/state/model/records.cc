#include "mds/state/model/records.h"

#include <kj/debug.h>
#include <sys/stat.h>

#include "auth/grants.h"
#include "mds/state/model/keys.h"
#include "striping/layout_record.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kInodeVersion = 7, kInodeVersionOldest = 4;
constexpr uint8_t kSlotVersion = 1;
constexpr uint8_t kMdtVersion = 1;
constexpr uint8_t kSessionVersion = 3, kSessionVersionWithKey = 4;
constexpr uint8_t kOstVersion = 3, kOstVersionOldest = 2;

constexpr size_t kRecordTextBytesMax = 256 * kKiB;  // a layout of kStripesMax stripes needs 32 KiB

uint8_t requireVersion(Reader& reader, uint8_t known, const char* what, uint64_t id,
                       uint8_t oldest = 1) {
  auto version = reader.get<uint8_t>();
  KJ_REQUIRE(version <= known, "the record has a newer version than this program supports", what,
             id, version, known);
  KJ_REQUIRE(version >= oldest, "corrupt record: invalid version", what, id, version);
  return version;
}

void putTime(Writer& writer, Time time) {
  writer.put(time.seconds).put(time.nanoseconds);
}

}  // namespace

Time getTime(Reader& reader) {
  auto seconds = reader.get<int64_t>();
  return {seconds, reader.get<uint32_t>()};
}

bool InodeRecord::isDirectory() const {
  return S_ISDIR(attributes.mode);
}
bool InodeRecord::isRegular() const {
  return S_ISREG(attributes.mode);
}

std::string encodeInode(const InodeRecord& record) {
  const auto& a = record.attributes;
  Writer writer;
  writer.put(kInodeVersion).put(a.mode).put(a.uid).put(a.gid).put(a.links);
  writer.put(a.sizeBytes).put(a.usedBytes).put(a.device).put(a.flags);
  for (Time time : {a.atime, a.mtime, a.ctime, a.btime}) putTime(writer, time);
  writer.put(a.settings).put(a.acls).put(static_cast<uint8_t>(record.linkable));
  writer.put(record.parent.value).put(record.place).put(record.hashSeed);
  writer.putString(record.target).putString(record.layout).put(a.project).put(a.absentXattrs);
  putTime(writer, a.setAt);
  writer.put(static_cast<uint16_t>(record.stripes.size()));
  for (auto& stripe : record.stripes) writer.put(stripe.first).put(stripe.mdt);
  return writer.take();
}

InodeRecord decodeInode(InodeId inode, std::string_view bytes) {
  InodeRecord record;
  auto& a = record.attributes;
  a.inode = inode;
  Reader reader(bytes);
  auto version = requireVersion(reader, kInodeVersion, "inode", inode.value, kInodeVersionOldest);
  a.mode = reader.get<uint32_t>();
  a.uid = reader.get<uint32_t>();
  a.gid = reader.get<uint32_t>();
  a.links = reader.get<uint32_t>();
  a.sizeBytes = reader.get<uint64_t>();
  a.usedBytes = reader.get<uint64_t>();
  a.device = reader.get<uint64_t>();
  a.flags = reader.get<uint32_t>();
  for (Time* time : {&a.atime, &a.mtime, &a.ctime, &a.btime}) *time = getTime(reader);
  a.settings = reader.get<uint64_t>();
  a.acls = reader.get<uint8_t>();
  auto linkable = reader.get<uint8_t>();
  record.linkable = linkable == 1;
  record.parent = {reader.get<uint64_t>()};
  record.place = reader.get<uint64_t>();
  record.hashSeed = reader.get<uint64_t>();
  record.target = reader.getString(kSymlinkBytesMax);
  record.layout = reader.getString(kRecordTextBytesMax);
  if (version >= 5) {
    a.project = reader.get<uint32_t>();
    a.absentXattrs = reader.get<uint8_t>();
  }
  a.setAt = version >= 6 ? getTime(reader) : a.ctime;  // or before
  auto stripes = version >= 7 ? reader.get<uint16_t>() : uint16_t{0};
  KJ_REQUIRE(stripes <= kDirectoryStripesMax, "corrupt inode record", inode.value, stripes);
  for (uint16_t i = 0; i < stripes; ++i) {
    auto first = reader.get<uint64_t>();
    record.stripes.push_back({first, reader.get<uint16_t>()});
  }
  KJ_REQUIRE(reader.finished() && linkable <= 1, "corrupt inode record", inode.value, bytes.size());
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
  EntryRecord entry;
  entry.inode = {reader.get<uint64_t>()};
  entry.mdt = reader.get<uint16_t>();
  entry.type = reader.get<uint8_t>();
  KJ_REQUIRE(reader.finished(), "corrupt directory entry", bytes.size());
  return entry;
}

std::string encodeSlot(const SlotRecord& slot) {
  const auto& outcome = slot.outcome;
  Writer writer;
  writer.put(kSlotVersion).put(slot.sequence).put(static_cast<uint16_t>(outcome.error));
  writer.put(outcome.inode.value).put(static_cast<uint8_t>(outcome.existed)).put(outcome.value);
  return writer.take();
}

SlotRecord decodeSlot(std::string_view bytes) {
  Reader reader(bytes);
  requireVersion(reader, kSlotVersion, "slot", 0);
  SlotRecord slot;
  slot.sequence = reader.get<uint64_t>();
  slot.outcome.error = reader.get<uint16_t>();
  slot.outcome.inode = {reader.get<uint64_t>()};
  slot.outcome.existed = reader.get<uint8_t>() != 0;
  slot.outcome.value = reader.get<uint64_t>();
  KJ_REQUIRE(reader.finished(), "corrupt reply slot record", bytes.size());
  return slot;
}

std::string encodeSession(const SessionRecord& session) {
  Writer writer;
  writer.put(session.keyId != 0 ? kSessionVersionWithKey : kSessionVersion)
      .put(session.epoch)
      .putString(session.clientName)
      .put(uint8_t{session.lapsed})
      .put(uint8_t{session.writesBack});
  if (session.keyId != 0) writer.put(session.keyId).putString(session.secret);
  return writer.take();
}

SessionRecord decodeSession(SessionId id, std::string_view bytes) {
  Reader reader(bytes);
  auto version = requireVersion(reader, kSessionVersionWithKey, "session", id.value);
  SessionRecord session{.id = id, .epoch = reader.get<uint32_t>(), .clientName = {}};
  session.clientName = reader.getString(kClientNameBytesMax);
  if (version >= 2) session.lapsed = reader.get<uint8_t>() != 0;
  if (version >= 3) session.writesBack = reader.get<uint8_t>() != 0;
  if (version >= kSessionVersionWithKey) {
    session.keyId = reader.get<uint64_t>();
    session.secret = reader.getString(auth::kSessionSecretBytes);
  }
  KJ_REQUIRE(reader.finished() && (version < kSessionVersionWithKey) == (session.keyId == 0),
             "corrupt session record", id.value, bytes.size());
  return session;
}

std::string encodeOst(const OstRecord& ost) {
  Writer writer;
  writer.put(kOstVersion).put(ost.index).put(ost.chainVersion).put(ost.start);
  writer.putString(ost.uuid).putString(ost.host);
  writer.put(static_cast<uint16_t>(ost.ports.size()));
  for (uint16_t port : ost.ports) writer.put(port);
  writer.putString(ost.node).putString(ost.rack);
  return writer.take();
}

OstRecord decodeOst(std::string_view bytes) {
  Reader reader(bytes);
  auto version = requireVersion(reader, kOstVersion, "OST", 0, kOstVersionOldest);
  OstRecord ost;
  ost.index = reader.get<uint32_t>();
  ost.chainVersion = reader.get<uint32_t>();
  ost.start = reader.get<uint64_t>();
  ost.uuid = reader.getString(kOstTextBytesMax);
  ost.host = reader.getString(kOstTextBytesMax);
  auto ports = reader.get<uint16_t>();
  KJ_REQUIRE(ports <= kOstPortsMax, "corrupt OST record: too many ports", ost.index, ports);
  for (uint16_t i = 0; i < ports; i++) ost.ports.push_back(reader.get<uint16_t>());
  if (version >= 3) {
    ost.node = reader.getString(kOstTextBytesMax);
    ost.rack = reader.getString(kOstTextBytesMax);
  }
  KJ_REQUIRE(reader.finished(), "corrupt OST record", ost.index, bytes.size());
  return ost;
}

std::string encodeMdt(const MdtRecord& mdt) {
  Writer writer;
  writer.put(kMdtVersion).put(mdt.index).put(mdt.id);
  writer.put(static_cast<uint16_t>(mdt.servers.size()));
  for (auto& server : mdt.servers) writer.putString(server);
  return writer.take();
}

MdtRecord decodeMdt(std::string_view bytes) {
  Reader reader(bytes);
  requireVersion(reader, kMdtVersion, "MDT", 0);
  MdtRecord mdt{.index = reader.get<uint16_t>(), .id = reader.get<uint64_t>(), .servers = {}};
  auto servers = reader.get<uint16_t>();
  KJ_REQUIRE(servers <= kMdtServersMax, "corrupt MDT record: too many servers", mdt.index, servers);
  for (uint16_t i = 0; i < servers; i++)
    mdt.servers.emplace_back(reader.getString(kOstTextBytesMax));
  KJ_REQUIRE(reader.finished(), "corrupt MDT record", mdt.index, bytes.size());
  return mdt;
}

std::string encodeTime(Time time) {
  Writer writer;
  putTime(writer, time);
  return writer.take();
}

Time decodeTime(std::string_view bytes) {
  Reader reader(bytes);
  auto time = getTime(reader);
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
