// Decides which backups at one destination expire, and which are held
// (docs/design/recovery.md#expiry). Pure.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "backup_formats/policy.h"
#include "backup_formats/status.h"
#include "backup_formats/stored_backup.h"

namespace trainfs::backup {

// What the file system knows about a destination. The sets have the IDs of backups.
struct ExpiryFacts {
  std::string fileSystem;  // empty: every backup is foreign
  int64_t now = 0;
  std::vector<JobStatus> jobs = {};  // only those of this destination
  std::set<std::string> adopted = {}, released = {};
  std::set<std::string> beforeJump = {};  // each was the last good one when the clock jumped
};

struct ExpiryPlan {
  std::vector<std::string> expired;  // oldest first
  std::set<std::string> held, foreign;
};

// `backups` are oldest first. Only backups of the `classes`, and steps, expire.
ExpiryPlan planExpiry(const std::vector<StoredBackup>& backups,
                      const std::vector<BackupClass>& classes, const ExpiryFacts& facts);

// The backups without a UUID that the status of the `jobs` shows to be this file system's.
std::set<std::string> ownUntagged(const std::vector<StoredBackup>& backups,
                                  const std::vector<JobStatus>& jobs);

bool hasFarFewerFiles(const StoredBackup& before, const StoredBackup& after);
// Sets `beforeLoss` and `lossSeconds` of a backup that is about to follow the `backups`. They are
// decided only once, so that the expiry of a released backup does not move the hold to the next.
void markLoss(const std::vector<StoredBackup>& backups, StoredBackup& made);
// `lastRun` is when the class was last stored or found unchanged. A very long pause counts too,
// because nothing tells it from a jump.
bool isClockJump(const BackupClass& of, int64_t lastRun, int64_t now);

inline constexpr int64_t kExpiryDelaySecondsMax = 86400;
// How long a finished job of the class waits for the other jobs, so that it can remove backups
// whose expiry has been put off for `delaySeconds`. 0: the expiry is not overdue.
int64_t expiryPatienceSeconds(const BackupClass& of, int64_t delaySeconds);

}  // namespace trainfs::backup
