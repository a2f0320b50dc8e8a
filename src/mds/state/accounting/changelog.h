// The changelog: what has changed, in order, for programs that follow the file system (indexers,
// mirrors, policy engines). Record types are those of Lustre, so that what reads its changelogs
// reads this. Written by the operations, in the transaction of the change itself, while at least
// one user is registered; a record stays until every user has cleared it. Keys: docs/formats/mdt.md.
// Functions that take a Txn belong to apply(); the others read a snapshot, on any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "mds/state/model/command.h"
#include "mds/state/store/store.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/result.h"

namespace trainfs::mds {

struct ChangeRecord {
  uint64_t index = 0;  // from 1, without gaps
  ChangeType type = ChangeType::kCreate;
  Time time;  // of the command; goes back only after a wrong clock
  // unlink, rmdir, rename over something: that was its last link
  bool lastLink = false;
  // Who asked. Not known of closes, which the client tells when it finds the time.
  bool hasOwner = false;
  uint32_t uid = 0, gid = 0;
  InodeId target;  // what changed; rename: what the new name had stood for, 0: nothing
  InodeId parent;  // and `name`: changes of names; rename: the new one
  std::string name;
  InodeId source, sourceParent;  // rename: what moved, and from where
  std::string sourceName;
  std::string xattr;  // kXattr: which
};

struct ChangelogUser {
  uint32_t id = 0;  // from 1, never used again; shown as "cl1"
  std::string name;
  uint64_t cleared = 0;  // every record up to this one
  Time lastUse;          // registered or cleared
};

struct ChangelogUsers {
  uint32_t nextId = 1;
  std::vector<ChangelogUser> users;  // by id
};

inline constexpr size_t kChangelogUsersMax = 64;
inline constexpr size_t kChangelogNameBytesMax = 255;
// Records that one command erases; a trimming of more goes on with further commands.
inline constexpr size_t kTrimmedAtOnce = 1024;
// Of one answer, whatever was asked for.
inline constexpr size_t kChangesReadMax = 4096;
// Files with a write mark that one page looks at.
inline constexpr size_t kWritersPerPage = 1024;

ChangeType creationType(uint32_t mode);

// `change` without index, time and owner, which are the command's. Nothing happens while nobody is
// registered, and for a change within the trees of unlogged_trees.h.
void logChange(Txn& txn, const Command& command, ChangeRecord change);
// The same for a record that is written only from kLevelBackups on.
void logForBackups(Txn& txn, const Command& command, ChangeRecord change);
// The same for the entry that `op` names by `parent` and `name`.
void logEntryChange(Txn& txn, const Command& command, ChangeType type, const auto& op,
                    InodeId target, bool lastLink = false) {
  logChange(
      txn, command,
      {.type = type, .lastLink = lastLink, .target = target, .parent = op.parent, .name = op.name});
}
// `other`: what the new name has led to, if anything. An exchange is logged as two moves.
void logRename(Txn& txn, const Command& command, const RenameOp& op, InodeId moved, InodeId other,
               bool lastLink);

// Records `first`, or the oldest one after it that there is, and on; at most `most`.
std::vector<ChangeRecord> readChangelog(const View& view, uint64_t first, size_t most);
uint64_t lastChange(const View& view);  // the index of the newest record ever, 0: none
ChangelogUsers changelogUsers(const View& view);

// A repair writes no records. From kLevelBackups on it changes the history instead.
void countRepair(Txn& txn);
// The store's part of `history` in the reply to changelogPosition.
std::string changelogHistory(const View& view);

struct WritersPage {
  std::vector<InodeId> files;  // can be empty before the end
  InodeId next;                // where the next page begins; kNoInode: there is none
};
// The files from `first` on that have a write mark, except those of unlogged_trees.h.
WritersPage readWriters(const View& view, InodeId first);

// Whether there are records that no user waits for.
bool hasClearedChanges(const View& view);

void putChangelogUsers(Txn& txn, const ChangelogUsers& users);
// The newest record that every user has cleared; all of them, when there is no user.
uint64_t clearedByAll(const View& view, const ChangelogUsers& users);

std::string encodeChange(const ChangeRecord& change);
// Throws, naming the record, if it is damaged. Bytes are those of encodeChange().
ChangeRecord decodeChange(uint64_t index, std::string_view bytes);

}  // namespace trainfs::mds
