// Records and keys of the metadata store, and ACLs: a kj exception (of an ACL, an error) that says
// what is damaged, or a value that is written and read back the same.
#include <kj/exception.h>

#include "mds/state/model/acl.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/origin_record.h"
#include "mds/state/model/records.h"
#include "mds/state/model/table_records.h"
#include "mds/state/model/totals_record.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/model/trash_records.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "mds/state/settings/cluster_config.h"
#include "refusal.h"
#include "striping/layout_record.h"
#include "trainfs/protocol/chain.h"

using namespace trainfs;
using namespace trainfs::mds;
using fuzz::require;

std::vector<std::string> fuzz::seeds() {
  InodeRecord file;
  file.attributes.inode = {5};
  file.attributes.mode = 0100644;
  file.target = "elsewhere";
  file.layout = std::string("\1\0\0\0\0\0", 6);
  OstRecord ost{.index = 3,
                .uuid = "0f8fad5b-d9cb-469f-a165-70867728950e",
                .host = "oss1",
                .ports = {7180, 7181},
                .start = 5,
                .node = "oss1",
                .rack = "r1"};
  SlotRecord slot{.sequence = 9, .outcome = {.error = 2, .inode = {5}}};
  std::vector<std::string> seeds = {
      encodeInode(file),
      encodeEntry({.inode = {5}, .type = 8}),
      encodeSlot(slot),
      encodeSession({.id = {2}, .epoch = 1, .clientName = "host:/mnt"}),
      encodeOst(ost),
      encodeNumber(77),
      entryKey({1}, {.hash = 4}, "name"),
      xattrKey({1}, "user.x"),
      sessionKey({2}),
      garbageKey({5}, 1),
      byInodeKey(Relation::kOrphan, {5}, {2}),
      linkKey({5}, {.parent = {1}, .place = {.hash = 4, .ordinal = 1}}),
      encodeQuota({.id = 5, .bytes = {.used = 6, .hard = 7}, .inodes = {.soft = 8}}),
      encodeQuotaGrace({}),
      encodeClusterConfig({.version = 3,
                           .pools = {{"flash", {0, 2}}, {"slow", {}}},
                           .parameters = {{"evict-after", 60}},
                           .lostTargets = {{2, "0f8fad5b"}}}),
      encodeAcl({{0x01, 7, ~0u}, {0x02, 5, 7}, {0x04, 5, ~0u}, {0x10, 4, ~0u}, {0x20, 0, ~0u}}),
      encodeChainRow({.id = replicatedChain(2, 7),
                      .epoch = 4,
                      .verifier = 9,
                      .pool = "flash",
                      .members = {{.ost = 1, .state = MemberState::kServing, .complete = true},
                                  {.ost = 2, .state = MemberState::kSyncing, .isNew = true}},
                      .former = {3}}),
      encodeClusterConfig(
          {.version = 4, .pools = {{"flash", {0, 2}, 2}}, .parameters = {}, .maintenance = {2}}),
      holdKey({2}, {1}),
      Writer().put(uint8_t{1}).put(uint8_t{1}).put(uint64_t{7}).put(uint32_t{31}).take(),
      Writer().put(uint8_t{1}).put(uint64_t{2}).put(uint64_t{1}).putString(file.layout).take(),
      "\1" + std::string(28, '\2') + Writer().putString(file.layout).take(),
      encodeClusterConfig({.version = 5,
                           .pools = {{"flash", {0, 2}}},
                           .parameters = {},
                           .draining = {2},
                           .removed = {1},
                           .tiers = {{"flash", Tier::kHot}},
                           .tierRules = "rules",
                           .managerJobs = "jobs"}),
      totalsKey({TotalsKey::kIncoming, {{1}, 2}, 3}),
      encodeTotals(TotalsRecord{.own = {.files = 1}, .passed = {{{2}, 3}, true, {.inUse = 4}}}),
      encodeTableTiers({}),
      encodeTableChunk(kAccessTimeTable, TableEntries{{.inode = {5}}, {.inode = {6}}}),
      encodeTableChunk(kFileHeatTable, TableEntries{{.inode = {5}}, {.inode = {6}}}),
      tableChunkKey(kFileHeatTable.id, 1, {5}),
      encodeOrigin({{"bucket", "a/key", "version", "etag", 1}, true, true, 2, 3, 4}),
      encodeBucketLink({"bucket", {1}, "s3://bucket/", true, 2, 3, 4}),
      removedNameKey({{1}, "name", 2}),
      removalAgeKey(3, {{1}, "name", 2}),
      keptHolderKey({1}, 2, {3}),
      trashChainKey({1}, 2),
      encodeRemovedName({.kind = RemovedName::kClosing, .node = "node", .notes = {{1, {2, 3}, 4}}}),
      encodeRemovalNotes({{1, {2, 3}, 4}}),
      encodeTrashUsage({1, 2})};
  for (size_t i = 0; i < seeds.size(); ++i) seeds[i].insert(seeds[i].begin(), static_cast<char>(i));
  const Layout placed{.generation = 1, .components = {{.stripeCount = 1, .chains = {{7}}}}};
  constexpr size_t kReservationSeed = 20;
  Writer range;
  range.put(seeds[kReservationSeed][0]).put(uint8_t{2}).put(uint64_t{2}).put(uint64_t{1});
  range.putString(striping::encodeLayout(placed)).putString(std::string(8, '\0')).putString("\2");
  seeds.push_back(range.take());
  file.layout = striping::encodeLayout(
      {.generation = 1, .components = {{.stripeCount = 1, .chains = {{7}}, .exists = {true}}}});
  file.attributes.sizeBytes = file.attributes.usedBytes = 5000;
  seeds.push_back('\xff' + encodeKeptInode({.references = 1,
                                            .record = encodeInode(file),
                                            .xattrs = {{"user.x", "y"}},
                                            .isCounted = true}));
  return seeds;
}

namespace {

template <typename Decode, typename Encode>
void roundTrip(std::string_view bytes, Decode decode, Encode encode) {
  auto once = encode(decode(bytes));
  require(encode(decode(once)) == once);
}

void decodeAsAcl(std::string_view bytes) {
  auto acl = decodeAcl(bytes);
  if (!acl) return;
  auto once = encodeAcl(*acl);
  require(*decodeAcl(once) == *acl);
  auto inherited = inheritedAcl(*acl, 0640);
  require(decodeAcl(encodeAcl(inherited)).ok() && (permissionsOf(inherited) & ~0640u) == 0);
  setPermissions(*acl, 0751);
  require(decodeAcl(encodeAcl(*acl)).ok() && permissionsOf(*acl) == 0751);
}

// These decoders do not throw, so every input goes through them.
void decodeAsTables(std::string_view bytes) {
  if (const auto tiers = decodeTableTiers(bytes)) require(encodeTableTiers(*tiers) == bytes);
  for (const TieredTable table : kTieredTables) {
    const auto first = seekInTableChunk(table, bytes, kNoInode);
    const auto entries = entriesOfTableRecord(tableChunkKey(table.id, 0, {UINT64_MAX}), bytes);
    if (!entries) continue;
    require(encodeTableChunk(table, *entries) == bytes);
    require(first && first->inode == entries->front().inode);
    const auto last = seekInTableChunk(table, bytes, entries->back().inode);
    require(last && last->value == entries->back().value);
  }
  entriesOfTableRecord(bytes, bytes);
}

template <typename... Records>
void decodeAsTotals(std::string_view bytes) {
  const auto check = [](auto record) {
    using Record = typename decltype(record)::value_type;
    if (record) require(decodeTotals<Record>(encodeTotals(*record)) == record);
  };
  (check(decodeTotals<Records>(bytes)), ...);
}

// Only version 1 must be written back byte for byte. A record of version 2 becomes one of version 1
// if its new fields are empty, and any byte but 0 in its new flags is true.
void decodeAsBucketRecords(std::string_view bytes) {
  const auto check = [bytes](auto decode, auto encode) {
    const auto record = decode(bytes);
    if (!record) return;
    if (bytes.front() == 1) require(encode(*record) == bytes);
    roundTrip(bytes, [decode](auto each) { return decode(each).value(); }, encode);
  };
  check(decodeOrigin, encodeOrigin);
  check(decodeBucketLink, encodeBucketLink);
}

void decodeAsTrash(std::string_view bytes) {
  if (const auto name = decodeRemovedName(bytes)) require(encodeRemovedName(*name) == bytes);
  if (const auto notes = decodeRemovalNotes(bytes)) require(encodeRemovalNotes(*notes) == bytes);
  if (const auto usage = decodeTrashUsage(bytes)) require(encodeTrashUsage(*usage) == bytes);
  if (const auto sum = decodeTrashBytes(bytes)) require(encodeTrashBytes(*sum) == bytes);
  if (const auto kept = decodeKeptInode(bytes)) {
    require(encodeKeptInode(*kept) == bytes);
    chainBytesOf({5}, *kept);
  }
  const auto isKey = [&](const std::string& key) { return key.substr(2) == bytes.substr(2); };
  if (const auto id = parseRemovedNameKey(bytes)) require(isKey(removedNameKey(*id)));
  if (const auto age = parseRemovalAgeKey(bytes))
    require(isKey(removalAgeKey(age->first, age->second)));
  if (const auto uid = parseTrashUserKey(bytes)) require(isKey(trashUserKey(*uid)));
  if (const auto owner = parseTrashChainKey(bytes))
    require(isKey(trashChainKey(owner->first, owner->second)));
  inodeOfTrashKey(bytes);
}

void decodeAs(uint8_t kind, std::string_view bytes) {
  decodeAsTrash(bytes);
  decodeAsBucketRecords(bytes);
  decodeAsTables(bytes);
  switch (kind) {
    case 0:
      roundTrip(bytes, [](auto bytes) { return decodeInode({5}, bytes); }, encodeInode);
      decodeLayoutOf(decodeInode({5}, bytes));
      break;
    case 1:
      return roundTrip(bytes, decodeEntry, encodeEntry);
    case 2:
      return roundTrip(bytes, decodeSlot, encodeSlot);
    case 3:
      return roundTrip(bytes, [](auto bytes) { return decodeSession({2}, bytes); }, encodeSession);
    case 4:
      roundTrip(bytes, decodeOstCommits, encodeOstCommits);
      return roundTrip(bytes, decodeOst, encodeOst);
    case 5:
      return roundTrip(
          bytes, [](auto bytes) { return decodeNumber("number", bytes); }, encodeNumber);
    case 6:
      require(parseEntryKey(bytes).name.size() < bytes.size());
      require(placeOfEntry(bytes).place.cookie() == parseEntryKey(bytes).place.cookie());
      break;
    case 7:
      require(xattrName(bytes).size() < bytes.size());
      break;
    case 8:
      sessionOfKey(bytes);
      break;
    case 9:
      inodeOfGarbageKey(bytes);
      break;
    case 10:
      relatingId(bytes);
      relatedId(bytes);
      break;
    case 11:
      placeOfLink(bytes);
      break;
    case 12:
      return roundTrip(bytes, [](auto bytes) { return decodeQuota(5, bytes); }, encodeQuota);
    case 13:
      return roundTrip(bytes, decodeQuotaGrace, encodeQuotaGrace);
    case 14:
    case 17:
    case 22:
      return roundTrip(bytes, decodeClusterConfig, encodeClusterConfig);
    case 16:
      if (const auto row = decodeChainRow(bytes)) require(encodeChainRow(*row) == bytes);
      break;
    case 18:
      parseHoldKey(bytes);
      break;
    case 19:
      decodeHold(bytes);
      break;
    case 20:
      decodeReservedRange({1000}, bytes).forEachUnused([](InodeId inode, const Layout& layout) {
        require(inode.value <= 1000 && striping::decodeLayout(striping::encodeLayout(layout)).ok());
      });
      break;
    case 21:
      decodeMove({1}, bytes);
      break;
    case 23:
      if (const auto key = parseTotalsKey(bytes)) require(totalsKey(*key) == bytes);
      break;
    case 24:
      return decodeAsTotals<TotalsRecord, OutgoingShare, IncomingShare, ShareDigest>(bytes);
    default:
      decodeAsAcl(bytes);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  fuzz::mayRefuse([&] { decodeAs(data[0], fuzz::text(data + 1, size - 1)); });
  return 0;
}
