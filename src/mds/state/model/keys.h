// Keys of the metadata store. Integers big-endian, so that byte order is number order. Prose and
// the reasons: docs/formats/mdt.md. At most 22 + 255 bytes; LMDB takes 511.
//   'I' inode                            inode record
//   'D' directory hash:48 ordinal:16 name    entry record; readdir is a scan
//   'L' inode directory hash:48 ordinal:16   a further name of a file (hard link)
//   'X' inode name                       extended attribute
//   'B' inode                            data of a file that is on the MDT
//   'F' inode                            origin of a file in an S3 bucket: origin_record.h
//   'Z' 'f' folder key inode             a file whose origin has that S3 key, by two hashes
//   'Z' 'e' folder key                   the last exports to that S3 key: key_index.h
//   'O' 'i' inode session, 'O' 's' session inode    hold on an orphan, both ways round
//   'W' 'i' inode session, 'W' 's' session inode    write mark, both ways round
//   'S' 'r' session                      session record
//   'S' 's' session slot:16              slot record
//   'S' 'p' session inode, 'S' 'm' inode session    pin of a mounted snapshot, both ways round
//   'G' inode generation:32              layout record of objects to be destroyed
//   'M' inode                            move in progress
//   'M' inode generation:32              interrupted move, whose mover may still write
//   'J' inode                            highest layout generation that an ended move has used
//   'E' inode                            heat of a file, stored below kLevelScale
//   'U' table:8                          sizes of the tiers of a table: access times or heat
//   'U' table:8 tier:8 inode             its values for files up to that inode
//   'R' inode generation:32 holder       a file that shares these objects
//   'Y' inode generation:32              layout record of replaced objects that are kept
//   'H' session directory                hold of a directory
//   'N' inode                            inode numbers up to this one, reserved for a hold
//   'C' name                             configuration and counters
//   'C' "ost/" index:32                  OST record
//   'C' "commits/" index:32              how far the index of that OST has got
//   'C' "chain/" id:32                   row of the chain table
//   'C' "auth/" name                     authentication policy, authority and key records
//   'A' ...                              directory totals: totals_record.h
//   't' ...                              the trash: trash_keys.h
//   'K' index                            changelog record
//   'T' inode                            truncation under way: its command
//   'Q' kind id:32                       quota record
//   'P' transaction                      a promised part of a change: its command
//   'V' transaction                      a decided change: the MDTs that have yet to hear of it
//   'C' "mdt/" index:16                  MDT record
//   'C' "numbers/" inode                 where inode numbers went on after a gap, and where it
//   began
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "mds/state/model/quota_record.h"
#include "striping/directory_stripes.h"
#include "trainfs/types.h"

namespace trainfs::mds {

using striping::nameHash;

std::string inodeKey(InodeId inode);
inline constexpr std::string_view kInodesPrefix = "I";
InodeId inodeOfKey(std::string_view inodeKey);

// Of any key that begins with a letter and an inode.
InodeId inodeIn(std::string_view key);

// ---- directory entries ----

// Where an entry is in its directory: the readdir cookie is hash (48 bits) and ordinal (15 bits)
// together. The ordinal tells names of equal hash apart. Neither changes while the entry lives.
struct EntryPlace {
  uint64_t hash = 1;     // nameHash(): never 0, so that cookies are > 2
  uint16_t ordinal = 0;  // < kOrdinalsMax
  uint64_t cookie() const { return hash << striping::kOrdinalBits | ordinal; }
  static EntryPlace fromCookie(uint64_t cookie) {
    return {striping::hashOfCookie(cookie), static_cast<uint16_t>(cookie & (kOrdinalsMax - 1))};
  }
  static constexpr uint32_t kOrdinalsMax = 1u << striping::kOrdinalBits;
};
inline constexpr uint32_t kOrdinalsMax = EntryPlace::kOrdinalsMax;
inline constexpr uint64_t kCookieMax = (uint64_t{1} << 63) - 1;

std::string directoryPrefix(InodeId directory);
std::string entryHashPrefix(InodeId directory, uint64_t hash);
std::string entryPlaceKey(InodeId directory, EntryPlace place);  // before every name at that place
std::string entryKey(InodeId directory, EntryPlace place, std::string_view name);

struct ParsedEntryKey {
  EntryPlace place;
  std::string_view name;  // into the key
};
ParsedEntryKey parseEntryKey(std::string_view key);

// The entry that names an inode: which directory it is in, and where.
struct NamePlace {
  InodeId parent;
  EntryPlace place;
};
NamePlace placeOfEntry(std::string_view entryKey);

// ---- hard links: where a file is named besides the name in its record ----

std::string linksPrefix(InodeId inode);
std::string linkKey(InodeId inode, const NamePlace& at);
NamePlace placeOfLink(std::string_view key);

// ---- extended attributes ----

std::string xattrPrefix(InodeId inode);
std::string xattrKey(InodeId inode, std::string_view name);
std::string_view xattrName(std::string_view key);

std::string dataKey(InodeId inode);

// ---- the keys of S3 objects ----

struct ObjectKeyHash {
  uint64_t folder = 0, key = 0;
};
std::string objectFilesPrefix(ObjectKeyHash hash);
std::string objectFileKey(ObjectKeyHash hash, InodeId inode);
InodeId inodeOfObjectFileKey(std::string_view key);
std::string exportsKey(ObjectKeyHash hash);

// ---- relations between inodes and sessions: kept both ways round ----

enum class Relation : char { kOrphan = 'O', kWriter = 'W' };

std::string allSessionsPrefix(Relation relation);
std::string bySessionPrefix(Relation relation, SessionId session);
std::string bySessionKey(Relation relation, SessionId session, InodeId inode);
std::string allInodesPrefix(Relation relation);
std::string byInodePrefix(Relation relation, InodeId inode);
std::string byInodeKey(Relation relation, InodeId inode, SessionId session);
uint64_t relatingId(std::string_view key);  // the first number in either form
uint64_t relatedId(std::string_view key);   // the last one
struct Related {
  Relation relation;
  SessionId session;
  InodeId inode;
};
Related parseRelationKey(std::string_view key);  // either form

// ---- sessions, garbage, configuration ----

inline constexpr std::string_view kSessionsPrefix = "Sr";
std::string sessionKey(SessionId session);
SessionId sessionOfKey(std::string_view key);
std::string slotsPrefix(SessionId session);
std::string slotKey(SessionId session, uint16_t slot);
SessionId sessionOfSlotKey(std::string_view key);

struct SnapshotPin {
  SessionId session;
  InodeId directory;
};
std::string pinsPrefix(SessionId session);
std::string pinsPrefix(InodeId directory);
std::string pinKeyBySession(SnapshotPin pin);
std::string pinKeyByDirectory(SnapshotPin pin);
std::optional<SnapshotPin> parsePinKey(std::string_view key);  // either form

inline constexpr std::string_view kGarbagePrefix = "G";
std::string garbageKey(InodeId inode, uint32_t generation);
InodeId inodeOfGarbageKey(std::string_view key);

inline constexpr std::string_view kHoldsPrefix = "H";
std::string holdsPrefix(SessionId session);
std::string holdKey(SessionId session, InodeId directory);
std::pair<SessionId, InodeId> parseHoldKey(std::string_view key);
inline constexpr std::string_view kReservationsPrefix = "N";
std::string reservationKey(InodeId inode);

inline constexpr std::string_view kMovesPrefix = "M", kUsedGenerationsPrefix = "J";
std::string moveKey(InodeId inode);  // also the prefix of its interrupted moves
std::string interruptedMoveKey(InodeId inode, uint32_t generation);
std::string usedGenerationKey(InodeId inode);
inline constexpr std::string_view kHeatPrefix = "E";
std::string heatKey(InodeId inode);

inline constexpr std::string_view kTablesPrefix = "U";
std::string tableKey(char table);  // also the prefix of its chunks
std::string tableTierPrefix(char table, uint8_t tier);
std::string tableChunkKey(char table, uint8_t tier, InodeId bound);
struct TableChunkKey {
  char table = 0;
  uint8_t tier = 0;
  InodeId bound;
};
std::optional<TableChunkKey> parseTableChunkKey(std::string_view key);

inline constexpr std::string_view kSharesPrefix = "R", kReplacedPrefix = "Y";
std::string sharesPrefix(InodeId source);
std::string sharesPrefix(InodeId source, uint32_t generation);
std::string shareKey(InodeId source, uint32_t generation, InodeId holder);
InodeId holderOfShareKey(std::string_view key);
std::string replacedKey(InodeId inode, uint32_t generation);

inline constexpr std::string_view kTruncationsPrefix = "T";
std::string truncationKey(InodeId inode);

inline constexpr std::string_view kPromisesPrefix = "P";
std::string promiseKey(uint64_t transaction);
inline constexpr std::string_view kDecisionsPrefix = "V";
std::string decisionKey(uint64_t transaction);
uint64_t transactionOfKey(std::string_view key);  // of either

std::string quotasPrefix(QuotaKind kind);
std::string quotaKey(QuotaKind kind, uint32_t id);
uint32_t idOfQuotaKey(std::string_view key);
std::string quotaGraceKey(QuotaKind kind);

inline constexpr std::string_view kChangesPrefix = "K";
std::string changeKey(uint64_t index);
uint64_t indexOfChangeKey(std::string_view key);

inline constexpr std::string_view kFormatVersionKey = "Cversion";
inline constexpr std::string_view kFeatureLevelKey = "Clevel";  // absent: 0
inline constexpr std::string_view kGrantEraKey = "CgrantEra";
inline constexpr std::string_view kFsnameKey = "Cfsname";
inline constexpr std::string_view kMdtIndexKey = "Cmdt";
inline constexpr std::string_view kNextInodeKey = "CnextInode";
inline constexpr std::string_view kNextSessionKey = "CnextSession";
inline constexpr std::string_view kEpochKey = "Cepoch";
inline constexpr std::string_view kAppliedKey = "Capplied";
inline constexpr std::string_view kPositionKey = "Cposition";
inline constexpr std::string_view kMembersKey = "Cmembers";
inline constexpr std::string_view kClockKey = "Cclock";
inline constexpr std::string_view kChangelogUsersKey = "CchangelogUsers";
inline constexpr std::string_view kNextChangelogUserKey = "CnextChangelogUser";
inline constexpr std::string_view kLastChangeKey = "ClastChange";
inline constexpr std::string_view kRepairsKey = "Crepairs";
inline constexpr std::string_view kKeepReplacedKey = "CkeepReplaced";
inline constexpr std::string_view kUnchargeKey = "Cuncharge";
inline constexpr std::string_view kLeastGenerationKey = "CleastGeneration";
inline constexpr std::string_view kRecoveredAtKey = "Crecovered";
inline constexpr std::string_view kClusterConfigKey = "Ccluster";
inline constexpr std::string_view kAuthPrefix = "Cauth/", kAuthPolicyKey = "Cauth/policy";
inline constexpr std::string_view kAuthoritiesKey = "Cauth/authorities";
inline constexpr std::string_view kOstsPrefix = "Cost/";
std::string ostKey(uint32_t index);
std::string ostCommitsKey(uint32_t index);
inline constexpr std::string_view kChainsPrefix = "Cchain/";
std::string chainKey(ChainId chain);
ChainId chainOfKey(std::string_view key);
inline constexpr std::string_view kMdtsPrefix = "Cmdt/";
std::string mdtKey(uint16_t index);
inline constexpr std::string_view kNumbersPrefix = "Cnumbers/";
std::string numbersKey(InodeId first);
InodeId inodeOfNumbersKey(std::string_view key);
// Of an MDT's metadata, made by mkfs and the same in all of its replicas.
inline constexpr std::string_view kMetadataIdKey = "Cid";

}  // namespace trainfs::mds
