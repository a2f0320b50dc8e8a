// What tfs asks of the MDS about its changelog. Each call takes a bounded time; of several servers
// that the mount names the first that answers is asked.
#pragma once

#include <string>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

struct Change {
  uint64_t index = 0;
  uint8_t type = 0;  // Lustre's number
  Time time;
  bool lastLink = false, hasOwner = false;
  uint32_t uid = 0, gid = 0;
  InodeId target, parent, source, sourceParent;
  std::string name, sourceName, xattr;
};

struct ChangelogUser {
  uint32_t id = 0;
  std::string name;
  uint64_t cleared = 0, idleSeconds = 0;
};

// An MDT, and the mount through which its servers are known.
struct ChangelogMdt {
  Mount mount;
  uint16_t index = 0;
  std::string name;
};

struct ChangelogAnswer {
  Failure error;
  uint64_t last = 0;  // index of the newest record
  std::vector<Change> changes;
  std::vector<ChangelogUser> users;
  uint32_t user = 0;  // registered
};

struct ChangelogPosition {
  Failure error;  // EOPNOTSUPP: below kLevelBackups. EAGAIN: the MDT waits for another one.
  // It differs after anything that has changed the MDT without records, such as a recovery or a
  // repair, and on another file system.
  std::string history;
  std::vector<InodeId> writers;  // the files with a write mark, listed before `last` is read
  uint64_t last = 0;
};

// With `recallsHolds`, clients with async_dirops first send what they have queued. They then work
// synchronously for two seconds, so a caller that polls must not set it.
ChangelogPosition askPosition(const ChangelogMdt& mdt, bool recallsHolds = true);
// At most 4,096 records. They begin after `first` if that record has been erased.
ChangelogAnswer readChanges(const ChangelogMdt& mdt, uint64_t first);
ChangelogAnswer listUsers(const ChangelogMdt& mdt);
ChangelogAnswer registerUser(const ChangelogMdt& mdt, const std::string& name);
Failure deregisterUser(const ChangelogMdt& mdt, uint32_t user);
// Includes the record `upTo`. With 0 it does nothing.
Failure clearChanges(const ChangelogMdt& mdt, uint32_t user, uint64_t upTo);
// Also clears the records that the caller has not seen.
Failure clearAllChanges(const ChangelogMdt& mdt, uint32_t user);

}  // namespace trainfs::tfs
