// What the output of tfs backup says about the buckets that a backup depends on.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "backup/restore/backup_restore.h"

namespace trainfs::tfs {

nlohmann::json bucketUsesJson(const backup::BucketUses& uses);

// Each line begins with `subject`. With `json`, there are only the warnings.
void reportBucketUses(const std::string& subject, const StoredBackup& backup, bool json);
void reportBucketUses(const RestoreTotals& totals);
// For the newest backup of each class that depends on a bucket.
void reportNewestBucketUses(const std::string& destination,
                            const std::vector<StoredBackup>& backups, bool json);

// For RestoreOptions::connect.
BucketAccess connectToBuckets(const Mount& mount);

}  // namespace trainfs::tfs
