// Commands: every change of an MDT, as plain values. What apply() may depend on is all in here:
// time, new inode numbers, placement and who asks are chosen once, before the command is logged.
// Each operation describes itself, see protocol/footprint.h.
#pragma once

#include <cerrno>
#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "mds/state/model/origin_record.h"
#include "mds/state/model/ost_commits_record.h"
#include "mds/state/model/quota_record.h"
#include "mds/state/model/trash_records.h"
#include "trainfs/protocol/batch.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/protocol/directory_totals.h"
#include "trainfs/protocol/feature_level.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// A command's version is this plus the feature level of its operation. A program below that level
// stops at the command instead of misreading it.
inline constexpr uint8_t kCommandVersion = 9;
inline constexpr uint8_t kSafeBucketsVersion = kCommandVersion + kLevelSafeBuckets;
inline constexpr uint8_t kTrashVersion = kCommandVersion + kLevelTrash;

struct Identity {
  uint32_t uid = 0, gid = 0;
  std::vector<uint32_t> groups;

  static void fields(auto& codec, auto& part) { codec(part.uid, part.gid, part.groups); }
};

// ---- what the leader makes of an operation of a client (protocol/changes.h) ----

// From setxattr/removexattr of trainfs.layout, which is not stored as an xattr; `layout` is parsed
// and, for a file, placed by the leader.
struct SetLayoutOp {
  InodeId inode;
  Layout layout;                         // no components: remove a directory's default layout
  bool create = false, replace = false;  // XATTR_CREATE, XATTR_REPLACE

  static constexpr uint8_t kNumber = 8;
  FeatureLevel featureLevel() const { return featureLevelWith(layout); }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const {
    // The recalls were those of the request that it replaces.
    return Footprint::ofAttributes(inode).with(Footprint::kByService | Footprint::kFreesObjects);
  }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.layout, op.create, op.replace); }
};

// ---- operations of the MDS itself or of session management ----

// Mark: this session writes this file. Of session 0: a writer died and the size is to be asked of
// the OSTs; the MDS's own ReportOp or ReleaseOp takes the mark away.
struct OpenWriteOp {
  InodeId inode;

  static constexpr uint8_t kNumber = 10;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode); }
};

struct InstantiateOp {  // give a component its chains; keeps what is there if it has some already
  InodeId inode;
  uint8_t component = 0;
  std::vector<ChainId> chains;

  static constexpr uint8_t kNumber = 11;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.component, op.chains); }
};

// A truncation, from the log to the OSTs and back. First it is written down what is to be done: the
// session's command, in that slot. Then the objects are cut, and it is the command's turn, which
// erases that; if one cannot be cut, the end takes its place: `error` is what is answered, and the
// size is to be asked of the OSTs (truncations.h).
struct BeginTruncationOp {
  SetAttrOp set;  // with kCutObjects
  uint16_t slot = 0;
  uint64_t sequence = 0;

  static constexpr uint8_t kNumber = 21;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(set.inode); }
  static void fields(auto& codec, auto& op) { codec(op.set, op.slot, op.sequence); }
};

struct EndTruncationOp {
  InodeId inode;
  uint16_t error = 0;  // errno

  static constexpr uint8_t kNumber = 22;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.error); }
};

// The session has closed its last handle: drop its hold on an orphan and its write mark.
struct ReleaseOp {
  InodeId inode;

  static constexpr uint8_t kNumber = 12;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode); }
};

struct OpenSessionOp {
  std::string clientName;
  bool writesBack = false;

  static constexpr uint8_t kNumber = 13;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) {
    codec(op.clientName);
    codec.since(9, op.writesBack);
  }
};

// Ends a session (by its own will, or evicted: the caller has fenced it, and has marked the files
// that it was writing first): it and its slots go, its marks and orphan holds as far as
// kHoldsEndedAtOnce. If there are more, the same command once more takes the next.
inline constexpr size_t kHoldsEndedAtOnce = 256;
struct EndSessionOp {
  SessionId session;

  static constexpr uint8_t kNumber = 14;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.session); }
};

// Notes that the session's term is over, so that who leads next does not wait for it; or that it is
// not any more.
struct LapseOp {
  SessionId session;
  bool lapsed = false;

  static constexpr uint8_t kNumber = 35;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.session, op.lapsed); }
};

// Level 12. The session has no lease, and has only these files open, so the next leader need not wait
// for it. It counts as lapsed, and a LapseOp ends the state.
struct IdleSessionOp {
  SessionId session;
  std::vector<InodeId> opens;  // for reading

  static constexpr uint8_t kNumber = 58;
  FeatureLevel featureLevel() const { return kLevelScale; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.session, op.opens); }
};

struct ReapedOp {  // the objects of a garbage record are destroyed: forget it
  InodeId inode;
  uint32_t generation = 0;

  static constexpr uint8_t kNumber = 15;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.generation); }
};

struct RegisterOstOp {
  uint32_t index = 0;
  std::string uuid, host;
  std::vector<uint16_t> ports;
  uint64_t start = 0, acceptedStart = 0;  // see OstRegistration in oss.capnp
  bool olderCopy = false;
  std::string node, rack;

  static constexpr uint8_t kNumber = 16;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) {
    codec(op.index, op.uuid, op.host, op.ports, op.start, op.acceptedStart, op.olderCopy);
    codec.since(8, op.node, op.rack);
  }
};

inline constexpr size_t kOstCommitsPerCommandMax = 1024;
struct StoreOstCommitsOp {  // from kLevelOstCommits on
  std::vector<OstCommits> osts;

  static constexpr uint8_t kNumber = 72;
  FeatureLevel featureLevel() const { return kLevelOstCommits; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.osts); }
};

// ---- the changelog (changelog.h) ----

struct RegisterChangelogOp {
  std::string name;  // of the program, to be told apart by; may be empty

  static constexpr uint8_t kNumber = 17;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.name); }
};

struct DeregisterChangelogOp {
  uint32_t user = 0;

  static constexpr uint8_t kNumber = 18;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.user); }
};

struct ClearChangelogOp {
  uint32_t user = 0;
  uint64_t upTo = 0;  // this one, too; 0: all that there are

  static constexpr uint8_t kNumber = 19;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.user, op.upTo); }
};

// Erases what every user has cleared, kTrimmedAtOnce records.
struct TrimChangelogOp {
  static constexpr uint8_t kNumber = 20;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) {}
};

// ---- quotas (quota.h) ----

void quotaKindField(auto& codec, auto& kind) {
  codec(kind);
  codec.require(kind <= QuotaKind::kProject);
}

struct SetQuotaOp {
  QuotaKind kind = QuotaKind::kUser;
  uint32_t id = 0;
  uint64_t bytesSoft = 0, bytesHard = 0, inodesSoft = 0, inodesHard = 0;  // 0: no limit

  static constexpr uint8_t kNumber = 24;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) {
    quotaKindField(codec, op.kind);
    codec(op.id, op.bytesSoft, op.bytesHard, op.inodesSoft, op.inodesHard);
  }
};

struct SetQuotaGraceOp {
  QuotaKind kind = QuotaKind::kUser;
  uint64_t bytesSeconds = 0, inodesSeconds = 0;

  static constexpr uint8_t kNumber = 25;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) {
    quotaKindField(codec, op.kind);
    codec(op.bytesSeconds, op.inodesSeconds);
  }
};

struct CountElsewhereOp {  // what other MDTs say is used there
  QuotaKind kind = QuotaKind::kUser;
  std::vector<UsedElsewhere> used;

  static constexpr uint8_t kNumber = 33;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) {
    quotaKindField(codec, op.kind);
    codec(op.used);
  }
};

// ---- damage (store_check.h) ----

// Puts right what is wrong about the record with this key, and what depends on it. In a DecideOp:
// what other MDTs do not agree with (mend_plan.h).
struct MendOp {
  std::string key;
  int64_t bytes = 0, inodes = 0;  // of a quota: how much more is used than it says
  InodeId newInode;               // for lost+found; chosen by the leader

  static constexpr uint8_t kNumber = 26;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.key, op.bytes, op.inodes, op.newInode); }
};

// ---- changes that several MDTs have a part in (parts.h) ----

// Each such change has a number of its leader's: MDT (16) . counter (48). Where a leader begins to
// count is random: others may still have what they promised to an earlier one.
using TransactionId = uint64_t;

struct EntryPart {  // a name comes, goes, or leads elsewhere
  InodeId directory;
  std::string name;
  uint64_t place = 0;     // the cookie that it has, or gets
  InodeId before, after;  // the inode that it leads to; kNoInode: there is no such name
  uint8_t type = 0;       // DT_*, of `after`

  static void fields(auto& codec, auto& part) {
    codec(part.directory, part.name, part.place, part.before, part.after, part.type);
  }
};

struct InodePart {  // an inode loses a name, gets one, or both: directory and place
  InodeId inode;
  std::pair<InodeId, uint64_t> lost, gained;  // kNoInode: none
  // A name has led to it, and it is not there (mend_plan.h).
  bool isMissed() const { return lost.first == kNoInode && gained.first == kNoInode; }

  static void fields(auto& codec, auto& part) { codec(part.inode, part.lost, part.gained); }
};

struct NewInodePart {
  InodeId inode;
  std::string record;                                       // as the store has it
  std::vector<std::pair<std::string, std::string>> xattrs;  // ACLs that it inherits

  static void fields(auto& codec, auto& part) { codec(part.inode, part.record, part.xattrs); }
};

// Other MDTs than before have names of a directory. Each of those concerned gets the same, and sees
// by the stripes which names it loses, and which it gets.
struct StripesPart {
  NewInodePart directory;  // for who has had none of its names yet
  DirectoryStripes before, after;
  Time mtime, ctime;            // of the directory where it loses names, which may forget it
  uint64_t first = 0, end = 0;  // hashes of the names that move; all of these:
  std::vector<std::pair<std::string, std::string>> entries;  // as the store has them

  static void fields(auto& codec, auto& part) {
    codec(part.directory, part.before, part.after, part.mtime, part.ctime, part.first, part.end,
          part.entries);
  }
};

// The trash keeps a name that the other parts remove. Each MDT gets the same, and sees by its other
// parts whether it has the name, the inode, or entries of the removed directory.
struct RemovalPart {
  RemovedNameId id;
  RemovedName name;    // the MDT of the name adds the permissions of the directory
  bool isKept = true;  // false: the directory only notes that it has missed one

  static void fields(auto& codec, auto& part) { codec(part.id, part.name, part.isKept); }
};

struct RevivalPart {  // a new inode is made of one that the trash has
  InodeId source, inode;
  std::pair<InodeId, uint64_t> place;  // of its name
  uint32_t project = kNoProject;
  TrashActor restorer;

  static void fields(auto& codec, auto& part) {
    codec(part.source, part.inode, part.place, part.project, part.restorer);
  }
};

struct Parts {
  std::vector<EntryPart> entries;
  std::vector<InodePart> inodes;
  std::vector<NewInodePart> newInodes;
  std::vector<StripesPart> stripes;
  // Directories of which this MDT has names, and another the attributes: those change.
  std::vector<InodeId> copies;
  // MDT0: nobody else moves a directory to another one meanwhile, so that two such changes cannot
  // make a circle.
  bool movesDirectories = false;
  // From kLevelTrash on.
  std::vector<RemovalPart> removals = {};
  std::vector<RevivalPart> revivals = {};
  std::vector<RemovedNameId> restored = {};  // these leave the trash

  FeatureLevel featureLevel() const {
    return removals.empty() && revivals.empty() && restored.empty() ? 0 : kLevelTrash;
  }
  static void fields(auto& codec, auto& part) {
    codec(part.entries, part.inodes, part.newInodes, part.stripes, part.copies,
          part.movesDirectories);
    codec.since(kTrashVersion, part.removals, part.revivals, part.restored);
  }
};

struct PrepareOp {  // this MDT promises its part
  TransactionId transaction = 0;
  Parts parts;

  static constexpr uint8_t kNumber = 27;
  FeatureLevel featureLevel() const { return parts.featureLevel(); }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.transaction, op.parts); }
};

struct SettleOp {  // and does it, or not; once
  TransactionId transaction = 0;
  bool decided = false;
  std::vector<std::pair<InodeId, SessionId>> holders;  // see UnlinkOp
  std::vector<NewInodePart> copies;                    // of `copies` in the parts: as they are now

  static constexpr uint8_t kNumber = 28;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) {
    codec(op.transaction, op.decided, op.holders, op.copies);
  }
};

// The leader's own part, the outcome for the client, and the word that the others' parts are to be
// done, in one.
struct DecideOp {
  TransactionId transaction = 0;
  std::string asked;  // the client's command (command_record.h), or a MendOp
  Parts parts;
  std::vector<std::pair<InodeId, SessionId>> holders;
  std::vector<uint16_t> others;  // MDTs that have promised a part
  InodeId inode, replaced;       // that it is about; whose name went or was replaced
  bool lastLink = false;         // of `replaced`
  bool runs = false;             // what was asked is done here as if it concerned nobody else

  static constexpr uint8_t kNumber = 29;
  FeatureLevel featureLevel() const { return parts.featureLevel(); }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) {
    codec(op.transaction, op.asked, op.parts, op.holders, op.others, op.inode, op.replaced,
          op.lastLink, op.runs);
  }
};

struct ForgetDecisionOp {  // all others have done their parts
  TransactionId transaction = 0;

  static constexpr uint8_t kNumber = 30;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.transaction); }
};

struct RegisterMdtOp {  // in MDT0 of the others, in those of MDT0
  uint16_t index = 0;
  uint64_t id = 0;  // of its metadata; of MDT0: 0
  std::vector<std::string> servers;

  static constexpr uint8_t kNumber = 31;
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.index, op.id, op.servers); }
};

// ---- the cluster's configuration (cluster_config.h) ----

struct ConfigureOp {
  std::string config;  // a record, as the store has it

  static constexpr uint8_t kNumber = 32;
  FeatureLevel featureLevel() const {
    // The first byte of a configuration is its version.
    if (config.starts_with('\2')) return kLevelLostOsts;
    if (config.starts_with('\3')) return kLevelReplication;
    return config.starts_with('\4') ? kLevelRelocation : 0;
  }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.config); }
};

// ---- feature levels ----

struct RaiseGrantEraOp {  // from kLevelOwnedSnapshots on; a lower era changes nothing
  uint64_t era = 0;

  static constexpr uint8_t kNumber = 56;
  FeatureLevel featureLevel() const { return kLevelOwnedSnapshots; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.era); }
};

struct RaiseLevelOp {  // a value below the stored one leaves that one as it is
  FeatureLevel floor = 0, level = 0;

  static constexpr uint8_t kNumber = 36;
  FeatureLevel featureLevel() const { return std::max<FeatureLevel>(floor, 1); }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.floor, op.level); }
};

// ---- the chain table (protocol/chain.h) ----

inline constexpr size_t kChainRowsPerCommandMax = 1024;
struct StoreChainsOp {            // MDT0 only, from kLevelReplication on
  std::vector<std::string> rows;  // encoded, by ascending ID; each replaces the stored row

  static constexpr uint8_t kNumber = 37;
  FeatureLevel featureLevel() const { return kLevelReplication; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.rows); }
};

// ---- asynchronous directory operations (held_directories.h), from kLevelAsyncDirops on ----

struct HoldDirectoryOp {
  InodeId directory;
  InodeId first;                // chosen by the leader, above every number used before
  std::vector<Layout> layouts;  // placed; one for each reserved number
  // If there are any, `layouts` has only the first one of a LayoutSeries.
  std::vector<ChainId> moreChains = {};

  static constexpr uint8_t kNumber = 38;
  FeatureLevel featureLevel() const {
    FeatureLevel level = moreChains.empty() ? kLevelAsyncDirops : kLevelSmallFiles;
    for (const Layout& layout : layouts) level = featureLevelWith(layout, level);
    return level;
  }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const { return Footprint::ofService(directory); }
  static void fields(auto& codec, auto& op) {
    codec(op.directory, op.first, op.layouts);
    codec.since(kCommandVersion + kLevelSmallFiles, op.moreChains);
  }
};

struct BatchOp {
  std::vector<BatchedChange> changes;
  std::vector<std::pair<InodeId, SessionId>> holders;  // see UnlinkOp

  static constexpr uint8_t kNumber = 39;
  FeatureLevel featureLevel() const { return featureLevelOfBatch(changes); }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.changes, op.holders); }
};

// ---- relocation (moves.h), from kLevelRelocation on ----

struct BeginMoveOp {  // the command's session is the mover
  InodeId inode;
  uint64_t token = 0;
  Layout target;            // apply() chooses its generation
  uint32_t generation = 0;  // of the layout for which the target was made

  static constexpr uint8_t kNumber = 40;
  FeatureLevel featureLevel() const { return featureLevelWith(target, kLevelRelocation); }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.token, op.target, op.generation); }
};

struct PlaceMoveOp {  // gives a component of the target its chains
  InodeId inode;
  uint64_t token = 0;
  uint8_t component = 0;
  std::vector<ChainId> chains;

  static constexpr uint8_t kNumber = 41;
  FeatureLevel featureLevel() const { return kLevelRelocation; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.token, op.component, op.chains); }
};

struct SwapLayoutOp {
  InodeId inode;
  uint64_t token = 0;
  std::vector<std::pair<uint8_t, uint32_t>> exists;  // (component, stripe) of the target

  static constexpr uint8_t kNumber = 42;
  FeatureLevel featureLevel() const { return kLevelRelocation; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.token, op.exists); }
};

struct EndMoveOp {
  InodeId inode;
  uint64_t token = 0;

  static constexpr uint8_t kNumber = 43;
  FeatureLevel featureLevel() const { return kLevelRelocation; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.token); }
};

struct SplitComponentOp {  // the component continues on other chains from `atBytes` on
  InodeId inode;
  uint32_t generation = 0;
  uint8_t component = 0;
  uint64_t atBytes = 0;
  std::vector<ChainId> chains;

  static constexpr uint8_t kNumber = 44;
  FeatureLevel featureLevel() const { return kLevelRelocation; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) {
    codec(op.inode, op.generation, op.component, op.atBytes, op.chains);
  }
};

struct HeatOp {
  std::string updates;  // see state/ops/files/op_heat.cc

  static constexpr uint8_t kNumber = 45;
  FeatureLevel featureLevel() const { return kLevelRelocation; }
  Growth growth() const { return Growth::kFromLevelScale; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.updates); }
};

// From kLevelWriteBehind on: sets SessionRecord::writesBack for the rest of the session.
struct BufferWritesOp {
  SessionId session;

  static constexpr uint8_t kNumber = 57;
  FeatureLevel featureLevel() const { return kLevelWriteBehind; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.session); }
};

// The directory keeps its seal until the session ends.
struct PinSnapshotOp {
  SessionId session;
  InodeId directory;
  Time sealedAt;  // the ctime that the directory must have

  static constexpr uint8_t kNumber = 78;
  FeatureLevel featureLevel() const { return kLevelSmallFiles; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.session, op.directory, op.sealedAt); }
};

// ---- keys, from kLevelKeys on ----

struct BindSessionOp {  // a session without a key gets one; any other stays as it is
  SessionId session;
  uint64_t keyId = 0;
  std::string secret;  // for its grants

  static constexpr uint8_t kNumber = 46;
  FeatureLevel featureLevel() const { return kLevelKeys; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.session, op.keyId, op.secret); }
};

// Replaces the policy and other records below kAuthPrefix. MDT0 applies it only if the stored policy
// still has `baseVersion` (otherwise EAGAIN), and another MDT only if the new policy is newer.
struct StoreKeysOp {
  uint64_t baseVersion = 0;
  std::string policy;
  std::vector<std::pair<std::string, std::string>> records;  // store key and value; empty: erase

  static constexpr uint8_t kNumber = 47;
  FeatureLevel featureLevel() const { return kLevelKeys; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.baseVersion, op.policy, op.records); }
};

// ---- clones (shares.h) and recovery checkpoints (replaced.h), from kLevelSnapshots on ----

struct CloneOp {  // the command's session writes the target
  InodeId source, target;
  uint64_t settings = 0;  // of the target
  Identity caller;
  bool seal = false;

  static constexpr uint8_t kNumber = 48;
  FeatureLevel featureLevel() const { return kLevelSnapshots; }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) {
    codec(op.source, op.target, op.settings, op.caller, op.seal);
  }
};

// Does nothing unless the file is the only holder of its own objects, and is not encoded.
struct UnshareOp {
  InodeId inode;

  static constexpr uint8_t kNumber = 49;
  FeatureLevel featureLevel() const { return kLevelSnapshots; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode); }
};

// Needs no pause, because shared objects do not change. It also installs an encoded target, whose
// source has had no writer. `clones` must then be all other holders, with those in the trash.
struct SwapSharedOp {
  SwapLayoutOp swap;
  uint32_t sharing = 0;         // of the layout that the mover has copied
  std::vector<InodeId> clones;  // holders that get the new objects too

  static constexpr uint8_t kNumber = 50;
  FeatureLevel featureLevel() const { return kLevelSnapshots; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.swap, op.sharing, op.clones); }
};

struct KeepReplacedOp {
  int64_t untilSeconds = 0;

  static constexpr uint8_t kNumber = 51;
  FeatureLevel featureLevel() const { return kLevelSnapshots; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.untilSeconds); }
};

struct ReleaseReplacedOp {
  std::vector<std::string> keys;

  static constexpr uint8_t kNumber = 52;
  FeatureLevel featureLevel() const { return kLevelSnapshots; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.keys); }
};

// ---- trees, from kLevelOwnedSnapshots on ----

struct TreeAction {
  enum Kind : uint8_t {
    kCopy,            // creates `inode` as a clone of `source`; a directory is empty and private
    kCopySealed,      // the same, but not of a directory
    kLink,            // gives `inode` another name
    kRemove,          // unlink or rmdir, if the name leads to `inode`
    kTakeSeed,        // the empty directory `inode` gets the hash seed of `source`
    kTakeAttributes,  // the directory `inode` gets those of `source`, with `mtime`
    kSeal,
    kUnseal,
  };
  Kind kind = kCopy;
  InodeId directory;  // that has the name of `inode`; none for the top of a tree
  std::string name;   // only if an entry changes
  InodeId source, inode;
  Time mtime;
  std::vector<SessionId> holders;  // kRemove: see UnlinkOp

  static void fields(auto& codec, auto& part) {
    codec(part.kind, part.directory, part.name, part.source, part.inode, part.mtime, part.holders);
    codec.require(part.kind <= TreeAction::kUnseal);
  }
};

// As an errno of a TreeOp: the store is not as it was planned for. The earlier actions are done.
inline constexpr int kTreeHasChanged = ECANCELED;
struct TreeOp {
  std::vector<TreeAction> actions;
  bool isRestricted = false;  // the key of the command's session

  static constexpr uint8_t kNumber = 53;
  FeatureLevel featureLevel() const { return kLevelOwnedSnapshots; }
  Growth growth() const {
    for (const auto& action : actions)
      if (action.kind != TreeAction::kRemove && action.kind != TreeAction::kUnseal)
        return Growth::kGrows;
    return Growth::kNone;
  }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.actions, op.isRestricted); }
};

struct UnchargeOp {  // a page of the scan for the snapshots that administrators made earlier
  std::vector<InodeId> inodes;
  std::string next;  // the store key at which the scan continues; empty: it is complete

  static constexpr uint8_t kNumber = 54;
  FeatureLevel featureLevel() const { return kLevelOwnedSnapshots; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.inodes, op.next); }
};

// From kLevelOwnedSnapshots on. Frees the file for another move, unless this one has ended.
struct InterruptMoveOp {
  InodeId inode;
  SessionId mover;
  uint64_t token = 0;

  static constexpr uint8_t kNumber = 55;
  FeatureLevel featureLevel() const { return kLevelOwnedSnapshots; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.mover, op.token); }
};

// ---- directory totals (totals_record.h), from kLevelScale on ----

// A directory, and the hash of a subdirectory's name in it, or 0 for its files.
using ShareId = std::pair<InodeId, uint64_t>;
// What one MDT has in a directory of another.
struct TotalsShare {
  ShareId id = {};
  DirectoryTotals totals = {};

  static void fields(auto& codec, auto& part) { codec(part.id, part.totals); }
};

inline constexpr size_t kTotalsPerCommandMax = 256;
inline constexpr uint64_t kTotalsRemain = 1;  // Outcome::value: the command has left work undone
struct CountTotalsOp {  // the next page of the count
  static constexpr uint8_t kNumber = 59;
  FeatureLevel featureLevel() const { return kLevelScale; }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) {}
};

struct PassTotalsOp {
  std::vector<InodeId> directories;

  static constexpr uint8_t kNumber = 60;
  FeatureLevel featureLevel() const { return kLevelScale; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.directories); }
};

struct ReceiveTotalsOp {
  uint16_t sender = 0;
  std::vector<TotalsShare> shares;
  ShareId first = {}, end = {};  // the sender has no other shares from `first` to before `end`

  static constexpr uint8_t kNumber = 61;
  FeatureLevel featureLevel() const { return kLevelScale; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.sender, op.shares, op.first, op.end); }
};

struct AcknowledgeTotalsOp {  // the MDT of their directories has stored these
  std::vector<TotalsShare> shares;

  static constexpr uint8_t kNumber = 62;
  FeatureLevel featureLevel() const { return kLevelScale; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) { codec(op.shares); }
};

// ---- buckets (origin_record.h), from kLevelBuckets on ----

struct StoreBucketLinkOp {  // MDT0 only
  BucketLink link;          // without a directory: removes the link of that bucket
  bool mustExist = false;

  static constexpr uint8_t kNumber = 63;
  FeatureLevel featureLevel() const {
    return link.endpoint.empty() ? kLevelBuckets : kLevelSafeBuckets;
  }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::none(); }
  static void fields(auto& codec, auto& op) {
    codec(op.link, op.mustExist);
    codec.since(kSafeBucketsVersion, op.link.endpoint);
  }
};

struct ImportedFile {
  std::string name;
  Origin origin;
  int64_t mtimeSeconds = 0;
  bool exported = false;
  InodeId newInode;  // chosen by the leader
  InodeId replaced;  // the clean file that has the name; kNoInode: the name is free

  static void fields(auto& codec, auto& part) {
    codec(part.name, part.origin, part.mtimeSeconds, part.exported, part.newInode, part.replaced);
  }
};

struct ImportOp {  // passes over an entry whose name is not as planned
  InodeId directory;
  uint32_t uid = 0, gid = 0, mode = 0;
  Layout layout;  // without chains
  std::vector<ImportedFile> files;
  std::vector<std::pair<InodeId, SessionId>> holders;  // see UnlinkOp

  static constexpr uint8_t kNumber = 64;
  FeatureLevel featureLevel() const { return featureLevelWith(layout, kLevelBuckets); }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) {
    codec(op.directory, op.uid, op.gid, op.mode, op.layout, op.files, op.holders);
  }
};

struct RemoveImportedOp {  // unlinks the name, if it leads to a clean file with that origin
  UnlinkOp unlink;
  Origin origin;
  bool onlyReleased = false;
  // From kLevelSafeBuckets on: see `remove` in buckets.capnp.
  InodeId within = {};
  std::vector<InodeId> parents = {};

  static constexpr uint8_t kNumber = 65;
  FeatureLevel featureLevel() const {
    return within == kNoInode ? kLevelBuckets : kLevelSafeBuckets;
  }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) {
    codec(op.unlink, op.origin, op.onlyReleased);
    codec.since(kSafeBucketsVersion, op.within, op.parents);
  }
};

struct ForgetOriginsOp {  // passes over released files
  std::string bucket;
  std::vector<InodeId> files;

  static constexpr uint8_t kNumber = 66;
  FeatureLevel featureLevel() const { return kLevelBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.bucket, op.files); }
};

struct BeginFillOp {  // the command's session holds and writes the new, unnamed file
  InodeId inode;      // the released file
  Origin origin;
  InodeId newInode;  // chosen by the leader
  Layout layout;     // placed by the leader; apply() chooses its generation

  static constexpr uint8_t kNumber = 67;
  FeatureLevel featureLevel() const { return kLevelBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.origin, op.newInode, op.layout); }
};

struct CommitFillOp {
  InodeId inode, fill;
  Origin origin;

  static constexpr uint8_t kNumber = 68;
  FeatureLevel featureLevel() const { return kLevelBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.fill, op.origin); }
};

struct ReleaseDataOp {
  InodeId inode;
  Origin origin;
  bool isCurrent = false;  // from kLevelSafeBuckets on: the agent has just checked that

  static constexpr uint8_t kNumber = 69;
  FeatureLevel featureLevel() const { return isCurrent ? kLevelSafeBuckets : kLevelBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) {
    codec(op.inode, op.origin);
    codec.since(kSafeBucketsVersion, op.isCurrent);
  }
};

struct BeginExportOp {
  InodeId inode;
  std::string bucket, key;
  uint64_t attempt = 0;  // random and not 0; it becomes the export ID too, if the file has none

  static constexpr uint8_t kNumber = 70;
  FeatureLevel featureLevel() const { return kLevelBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.bucket, op.key, op.attempt); }
};

struct CommitExportOp {
  InodeId inode;
  uint64_t exportId = 0, attempt = 0;
  Origin origin;

  static constexpr uint8_t kNumber = 71;
  FeatureLevel featureLevel() const { return kLevelBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.exportId, op.attempt, op.origin); }
};

// ---- buckets, from kLevelSafeBuckets on ----

struct VersionUpdate {
  InodeId inode;
  Origin origin;        // a file with another one is passed over
  std::string version;  // that has the same bytes

  static void fields(auto& codec, auto& part) { codec(part.inode, part.origin, part.version); }
};

struct UpdateVersionsOp {
  std::vector<VersionUpdate> files;

  static constexpr uint8_t kNumber = 73;
  FeatureLevel featureLevel() const { return kLevelSafeBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.files); }
};

struct PinOriginsOp {  // an export is about to overwrite that version
  Origin origin;
  std::vector<InodeId> files;

  static constexpr uint8_t kNumber = 74;
  FeatureLevel featureLevel() const { return kLevelSafeBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.origin, op.files); }
};

struct AdoptOp {  // see `adopt` in buckets.capnp
  InodeId inode;
  Origin origin;
  uint64_t attempt = 0;
  bool begins = false, isEqual = false;
  int64_t mtimeSeconds = 0;

  static constexpr uint8_t kNumber = 75;
  FeatureLevel featureLevel() const { return kLevelSafeBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(inode); }
  static void fields(auto& codec, auto& op) {
    codec(op.inode, op.origin, op.attempt, op.begins, op.isEqual, op.mtimeSeconds);
  }
};

struct BeginFillsOp {  // skips the files for which BeginFillOp fails
  std::vector<BeginFillOp> fills;  // at most 256

  static constexpr uint8_t kNumber = 76;
  FeatureLevel featureLevel() const { return kLevelSafeBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.fills); }
};

struct EndedFill {
  CommitFillOp commit;
  uint32_t generation = 0;  // of the layout under which all data was written and synced; 0: none

  static void fields(auto& codec, auto& part) { codec(part.commit, part.generation); }
};

struct EndFillsOp {  // commits those that have their data, and removes all unnamed files
  std::vector<EndedFill> fills;  // at most 256

  static constexpr uint8_t kNumber = 77;
  FeatureLevel featureLevel() const { return kLevelSafeBuckets; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.fills); }
};

// ---- the trash (trash_records.h), from kLevelTrash on ----

struct TrashAction {
  enum Kind : uint8_t {
    kPurge,         // the record leaves the trash, and the inode does with its last one
    kDestroy,       // the same, but an inode that is gone leaves at once
    kPurgeIfEmpty,  // as kPurge, unless this MDT has removed names in that directory
    kRestore,       // gives the file `source` the name, or creates `inode` from it
    kRestoreDirectory,  // creates `inode` from `source`; the record stays
    kSetMtime,          // of the directory `inode`
    kMarkRestored,      // the record of a directory becomes RemovedName::kRestored
    kForgetRestored,    // the same, but it goes if the trash has nothing to say about the directory
  };
  Kind kind = kPurge;
  RemovedNameId removed = {};
  InodeId source = {}, inode = {};
  InodeId directory = {};  // that gets the name
  std::string name = {};
  uint32_t project = kNoProject;  // of a new inode
  Time mtime = {};

  bool restores() const { return kind == kRestore || kind == kRestoreDirectory; }
  static void fields(auto& codec, auto& part) {
    codec(part.kind, part.removed);
    codec.require(part.kind <= TrashAction::kForgetRestored);
    if (part.restores()) codec(part.source, part.inode, part.directory, part.name, part.project);
    if (part.kind == TrashAction::kSetMtime) codec(part.inode, part.mtime);
  }
};

inline constexpr size_t kTrashActionsMax = 512;
// A purge never fails. The first other action that does ends the command, as in a TreeOp.
struct TrashOp {
  std::vector<TrashAction> actions;
  uint64_t keyId = 0;  // of the caller's session

  static constexpr uint8_t kNumber = 79;
  FeatureLevel featureLevel() const { return kLevelTrash; }
  Growth growth() const {
    for (const auto& action : actions)
      if (action.restores()) return Growth::kGrows;
    return Growth::kNone;
  }
  Footprint footprint() const { return Footprint::ofService(kNoInode); }
  static void fields(auto& codec, auto& op) { codec(op.actions, op.keyId); }
};

// The leader's decision on what a command removes.
struct Trashing {
  // The removal that each name belongs to; 0: it bypasses the trash. There is one for each change
  // of a batch and each action of a TreeOp, and one in all for any other command. None: all bypass.
  std::vector<uint64_t> removals;
  Time time;  // unlike the `now` of a batched change, it never comes from a client
  uint32_t minAgeSeconds = 0;
  uint64_t keyId = 0;
  std::string node;

  // The same for one change or action. Its time keeps their order, and may exceed a second's
  // nanoseconds.
  Trashing of(size_t index) const {
    if (index >= removals.size() || removals[index] == 0) return {};
    const Time own{time.seconds, time.nanoseconds + static_cast<uint32_t>(index)};
    return {{removals[index]}, own, minAgeSeconds, keyId, node};
  }
  static void fields(auto& codec, auto& part) {
    codec(part.removals, part.time, part.minAgeSeconds, part.keyId, part.node);
  }
};

using Operation = ClientOperationOr<
    SetLayoutOp, OpenWriteOp, InstantiateOp, ReleaseOp, OpenSessionOp, EndSessionOp, ReapedOp,
    RegisterOstOp, RegisterChangelogOp, DeregisterChangelogOp, ClearChangelogOp, TrimChangelogOp,
    BeginTruncationOp, EndTruncationOp, SetQuotaOp, SetQuotaGraceOp, MendOp, PrepareOp, SettleOp,
    DecideOp, ForgetDecisionOp, RegisterMdtOp, ConfigureOp, CountElsewhereOp, LapseOp, RaiseLevelOp,
    StoreChainsOp, HoldDirectoryOp, BatchOp, BeginMoveOp, PlaceMoveOp, SwapLayoutOp, EndMoveOp,
    SplitComponentOp, HeatOp, BindSessionOp, StoreKeysOp, CloneOp, UnshareOp, SwapSharedOp,
    KeepReplacedOp, ReleaseReplacedOp, TreeOp, UnchargeOp, InterruptMoveOp, RaiseGrantEraOp,
    BufferWritesOp, IdleSessionOp, CountTotalsOp, PassTotalsOp, ReceiveTotalsOp,
    AcknowledgeTotalsOp, StoreBucketLinkOp, ImportOp, RemoveImportedOp, ForgetOriginsOp,
    BeginFillOp, CommitFillOp, ReleaseDataOp, BeginExportOp, CommitExportOp, StoreOstCommitsOp,
    UpdateVersionsOp, PinOriginsOp, AdoptOp, BeginFillsOp, EndFillsOp, PinSnapshotOp, TrashOp>;

uint8_t operationNumberOf(const Operation& op);
FeatureLevel featureLevelOf(const Operation& op);
Growth growthOf(const Operation& op);
Footprint footprintOf(const Operation& op);

template <typename... Ops>
bool isOneOf(const Operation& op) {
  return (std::holds_alternative<Ops>(op) || ...);
}

inline constexpr uint16_t kNoSlot = 0xffff;
inline constexpr SessionId kMdsItself{0};  // as the session of a command

struct Command {
  SessionId session;
  uint16_t slot = kNoSlot;  // kNoSlot: idempotent by nature, no reply is kept
  uint64_t sequence = 0;
  Identity identity;
  Time now;  // the leader's clock, monotonic over commands
  Operation op;
  Trashing trashing = {};  // from kLevelTrash on
};

// What apply() gives back and a slot keeps: small, and enough to rebuild the reply from the store.
// kMadeUnnamed, the inode has no name, is a value of no other operation on an inode.
inline constexpr uint64_t kMadeUnnamed = 2;
inline constexpr uint64_t kSizeToBeAsked = 1;  // the file has got the mark of kMdsItself
inline constexpr uint64_t kRetimed = 4;        // a batched change got the time of its command
struct Outcome {
  int error = 0;  // errno
  InodeId inode;  // the inode concerned (created, found, changed); kNoInode: none or gone
  bool existed = false;
  // Create: kMadeUnnamed; OpenSession: the new session's id; EndSession: 1, it still holds
  // something; RegisterOst: the chain's version; Report, EndTruncation: kSizeToBeAsked;
  // RegisterChangelog: the user; TrimChangelog: 1, there is more; Batch: kSizeToBeAsked | kRetimed
  uint64_t value = 0;
  friend bool operator==(const Outcome&, const Outcome&) = default;
};

}  // namespace trainfs::mds
