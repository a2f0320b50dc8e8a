#include "mds/state/model/keys.h"

#include <kj/debug.h>

#include <utility>

#include "mds/state/model/key_bytes.h"

namespace trainfs::mds {
namespace {

constexpr size_t kEntryHeadBytes = 1 + 8 + 6 + 2;
constexpr size_t kLinkKeyBytes = 1 + 8 + 8 + 6 + 2;

std::string relationKey(Relation relation, char direction, auto... numbers) {
  const char tag[] = {static_cast<char>(relation), direction};
  return tagged({tag, sizeof tag}, numbers...);
}

void requireRelation(std::string_view key) {
  KJ_REQUIRE(key.size() == 2 + 8 + 8, "corrupt key of an orphan or writer record", key.size());
}

}  // namespace

std::string inodeKey(InodeId inode) {
  return tagged(kInodesPrefix, inode.value);
}
InodeId inodeOfKey(std::string_view inodeKey) {
  KJ_REQUIRE(inodeKey.size() == 1 + 8, "corrupt inode key", inodeKey.size());
  return {readBigEndian(inodeKey.substr(1))};
}

InodeId inodeIn(std::string_view key) {
  KJ_REQUIRE(key.size() >= 1 + 8, "corrupt key: too short for an inode number", key.size());
  return {readBigEndian(key.substr(1, 8))};
}

std::string directoryPrefix(InodeId directory) {
  return tagged("D", directory.value);
}

std::string entryHashPrefix(InodeId directory, uint64_t hash) {
  return tagged("D", directory.value, KeyHash{hash});
}

std::string entryPlaceKey(InodeId directory, EntryPlace place) {
  return tagged("D", directory.value, KeyHash{place.hash}, place.ordinal);
}

std::string entryKey(InodeId directory, EntryPlace place, std::string_view name) {
  return entryPlaceKey(directory, place).append(name);
}

ParsedEntryKey parseEntryKey(std::string_view key) {
  KJ_REQUIRE(key.size() > kEntryHeadBytes && key[0] == 'D', "corrupt directory entry key",
             key.size());
  return {
      {readBigEndian(key.substr(9, 6)), static_cast<uint16_t>(readBigEndian(key.substr(15, 2)))},
      key.substr(kEntryHeadBytes)};
}

NamePlace placeOfEntry(std::string_view entryKey) {
  return {{readBigEndian(entryKey.substr(1, 8))}, parseEntryKey(entryKey).place};
}

std::string linksPrefix(InodeId inode) {
  return tagged("L", inode.value);
}
std::string linkKey(InodeId inode, const NamePlace& at) {
  return tagged("L", inode.value, at.parent.value, KeyHash{at.place.hash}, at.place.ordinal);
}
NamePlace placeOfLink(std::string_view key) {
  KJ_REQUIRE(key.size() == kLinkKeyBytes, "corrupt hard link key", key.size());
  return {
      {readBigEndian(key.substr(9, 8))},
      {readBigEndian(key.substr(17, 6)), static_cast<uint16_t>(readBigEndian(key.substr(23, 2)))}};
}

std::string xattrPrefix(InodeId inode) {
  return tagged("X", inode.value);
}
std::string xattrKey(InodeId inode, std::string_view name) {
  return xattrPrefix(inode).append(name);
}
std::string_view xattrName(std::string_view key) {
  KJ_REQUIRE(key.size() > 1 + 8, "corrupt extended attribute key", key.size());
  return key.substr(9);
}

std::string objectFilesPrefix(ObjectKeyHash hash) {
  return tagged("Zf", hash.folder, hash.key);
}

std::string objectFileKey(ObjectKeyHash hash, InodeId inode) {
  return tagged(objectFilesPrefix(hash), inode.value);
}

InodeId inodeOfObjectFileKey(std::string_view key) {
  return {readBigEndian(key.substr(key.size() - sizeof(uint64_t)))};
}

std::string exportsKey(ObjectKeyHash hash) {
  return tagged("Ze", hash.folder, hash.key);
}

std::string dataKey(InodeId inode) {
  return tagged("B", inode.value);
}

std::string allSessionsPrefix(Relation relation) {
  return {static_cast<char>(relation), 's'};
}
std::string bySessionPrefix(Relation relation, SessionId session) {
  return relationKey(relation, 's', session.value);
}
std::string bySessionKey(Relation relation, SessionId session, InodeId inode) {
  return relationKey(relation, 's', session.value, inode.value);
}
std::string allInodesPrefix(Relation relation) {
  return {static_cast<char>(relation), 'i'};
}
std::string byInodePrefix(Relation relation, InodeId inode) {
  return relationKey(relation, 'i', inode.value);
}
std::string byInodeKey(Relation relation, InodeId inode, SessionId session) {
  return relationKey(relation, 'i', inode.value, session.value);
}
uint64_t relatingId(std::string_view key) {
  requireRelation(key);
  return readBigEndian(key.substr(2, 8));
}
uint64_t relatedId(std::string_view key) {
  requireRelation(key);
  return readBigEndian(key.substr(10));
}

Related parseRelationKey(std::string_view key) {
  uint64_t first = relatingId(key), second = relatedId(key);
  if (key[1] != 's') std::swap(first, second);
  return {static_cast<Relation>(key[0]), {first}, {second}};
}

std::string sessionKey(SessionId session) {
  return tagged(kSessionsPrefix, session.value);
}
SessionId sessionOfKey(std::string_view key) {
  KJ_REQUIRE(key.size() == 2 + 8, "corrupt session key", key.size());
  return {readBigEndian(key.substr(2))};
}
std::string slotsPrefix(SessionId session) {
  return tagged("Ss", session.value);
}
std::string slotKey(SessionId session, uint16_t slot) {
  return tagged("Ss", session.value, slot);
}

SessionId sessionOfSlotKey(std::string_view key) {
  KJ_REQUIRE(key.size() == 2 + 8 + 2, "corrupt reply slot key", key.size());
  return {readBigEndian(key.substr(2, 8))};
}

std::string pinsPrefix(SessionId session) {
  return tagged("Sp", session.value);
}
std::string pinsPrefix(InodeId directory) {
  return tagged("Sm", directory.value);
}
std::string pinKeyBySession(SnapshotPin pin) {
  return tagged("Sp", pin.session.value, pin.directory.value);
}
std::string pinKeyByDirectory(SnapshotPin pin) {
  return tagged("Sm", pin.directory.value, pin.session.value);
}
std::optional<SnapshotPin> parsePinKey(std::string_view key) {
  if (key.size() != 2 + 8 + 8) return std::nullopt;
  const uint64_t first = readBigEndian(key.substr(2, 8)), second = readBigEndian(key.substr(10));
  if (key.starts_with("Sp")) return SnapshotPin{{first}, {second}};
  if (key.starts_with("Sm")) return SnapshotPin{{second}, {first}};
  return std::nullopt;
}

std::string holdsPrefix(SessionId session) {
  return tagged(kHoldsPrefix, session.value);
}
std::string holdKey(SessionId session, InodeId directory) {
  return tagged(holdsPrefix(session), directory.value);
}
std::pair<SessionId, InodeId> parseHoldKey(std::string_view key) {
  KJ_REQUIRE(key.size() == 1 + 8 + 8, "corrupt key of a directory hold", key.size());
  return {{readBigEndian(key.substr(1, 8))}, {readBigEndian(key.substr(1 + 8))}};
}
std::string reservationKey(InodeId inode) {
  return tagged(kReservationsPrefix, inode.value);
}
std::string truncationKey(InodeId inode) {
  return tagged(kTruncationsPrefix, inode.value);
}

std::string promiseKey(uint64_t transaction) {
  return tagged(kPromisesPrefix, transaction);
}
std::string decisionKey(uint64_t transaction) {
  return tagged(kDecisionsPrefix, transaction);
}
uint64_t transactionOfKey(std::string_view key) {
  KJ_REQUIRE(key.size() == 1 + 8, "corrupt cross-MDT transaction key", key.size());
  return readBigEndian(key.substr(1));
}

std::string quotasPrefix(QuotaKind kind) {
  return {'Q', static_cast<char>(kind)};
}
std::string quotaKey(QuotaKind kind, uint32_t id) {
  return tagged(quotasPrefix(kind), id);
}
uint32_t idOfQuotaKey(std::string_view key) {
  KJ_REQUIRE(key.size() == 2 + 4, "corrupt quota key", key.size());
  return static_cast<uint32_t>(readBigEndian(key.substr(2)));
}
std::string quotaGraceKey(QuotaKind kind) {
  return "CquotaGrace/" + std::to_string(static_cast<int>(kind));
}

std::string changeKey(uint64_t index) {
  return tagged(kChangesPrefix, index);
}
uint64_t indexOfChangeKey(std::string_view key) {
  KJ_REQUIRE(key.size() == 1 + 8, "corrupt changelog record key", key.size());
  return readBigEndian(key.substr(1));
}

std::string garbageKey(InodeId inode, uint32_t generation) {
  return tagged(kGarbagePrefix, inode.value, generation);
}
InodeId inodeOfGarbageKey(std::string_view key) {
  KJ_REQUIRE(key.size() == 1 + 8 + 4, "corrupt key of an object deletion record", key.size());
  return {readBigEndian(key.substr(1, 8))};
}

std::string moveKey(InodeId inode) {
  return tagged(kMovesPrefix, inode.value);
}
std::string sharesPrefix(InodeId source) {
  return tagged(kSharesPrefix, source.value);
}

std::string sharesPrefix(InodeId source, uint32_t generation) {
  return tagged(kSharesPrefix, source.value, generation);
}

std::string shareKey(InodeId source, uint32_t generation, InodeId holder) {
  return tagged(kSharesPrefix, source.value, generation, holder.value);
}

InodeId holderOfShareKey(std::string_view key) {
  constexpr size_t kKeyBytes = 1 + 8 + 4 + 8;
  KJ_REQUIRE(key.size() == kKeyBytes, "corrupt key of a shared object's holder", key.size());
  return inodeIn(key.substr(kKeyBytes - 1 - 8));
}

std::string replacedKey(InodeId inode, uint32_t generation) {
  return tagged(kReplacedPrefix, inode.value, generation);
}

std::string interruptedMoveKey(InodeId inode, uint32_t generation) {
  return tagged(kMovesPrefix, inode.value, generation);
}

std::string usedGenerationKey(InodeId inode) {
  return tagged(kUsedGenerationsPrefix, inode.value);
}
std::string heatKey(InodeId inode) {
  return tagged(kHeatPrefix, inode.value);
}

std::string tableKey(char table) {
  return tagged(kTablesPrefix, static_cast<uint8_t>(table));
}
std::string tableTierPrefix(char table, uint8_t tier) {
  return tagged(kTablesPrefix, static_cast<uint8_t>(table), tier);
}
std::string tableChunkKey(char table, uint8_t tier, InodeId bound) {
  return tagged(kTablesPrefix, static_cast<uint8_t>(table), tier, bound.value);
}
std::optional<TableChunkKey> parseTableChunkKey(std::string_view key) {
  if (key.size() != 1 + 1 + 1 + 8) return std::nullopt;
  return TableChunkKey{key[1], static_cast<uint8_t>(key[2]), {readBigEndian(key.substr(3))}};
}

std::string ostKey(uint32_t index) {
  return tagged(kOstsPrefix, index);
}
std::string ostCommitsKey(uint32_t index) {
  return tagged(std::string_view("Ccommits/"), index);
}

std::string chainKey(ChainId chain) {
  return tagged(kChainsPrefix, chain.value);
}
ChainId chainOfKey(std::string_view key) {
  KJ_REQUIRE(key.size() == kChainsPrefix.size() + 4, "corrupt chain key", key.size());
  return {static_cast<uint32_t>(readBigEndian(key.substr(kChainsPrefix.size())))};
}

std::string mdtKey(uint16_t index) {
  return tagged(kMdtsPrefix, index);
}

std::string numbersKey(InodeId first) {
  return tagged(kNumbersPrefix, first.value);
}
InodeId inodeOfNumbersKey(std::string_view key) {
  return {readBigEndian(key.substr(kNumbersPrefix.size()))};
}

}  // namespace trainfs::mds
