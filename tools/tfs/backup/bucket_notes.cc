#include "tfs/backup/bucket_notes.h"

#include <spdlog/fmt/fmt.h>

#include <cstdio>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>

#include "admin/cluster/mount_attributes.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "tfs/backup/backup_commands.h"
#include "tfs/bucket/bucket_admin.h"

namespace trainfs::tfs {
namespace {

void printBucketUses(const std::string& subject, const backup::BucketUses& uses, bool isUpperBound,
                     bool json) {
  const char* bound = isUpperBound ? "up to " : "";
  for (const auto& [bucket, use] : uses) {
    const auto line = fmt::format("{}{}{} released files, {}, depend on the bucket {}", subject,
                                  bound, use.files, formatBytes(use.bytes), bucket);
    if (!json) std::puts(printable(line).c_str());
    if (use.unversionedFiles != 0)
      warning(kBackup.name,
              fmt::format("{}{}{} released files have no version ID, and are lost if their objects "
                          "in the bucket {} are overwritten or deleted; see tfs-backup(1)",
                          subject, bound, use.unversionedFiles, bucket));
  }
}

}  // namespace

nlohmann::json bucketUsesJson(const backup::BucketUses& uses) {
  auto all = nlohmann::json::array();
  for (const auto& [bucket, use] : uses)
    all.push_back({{"bucket", bucket},
                   {"files", use.files},
                   {"bytes", use.bytes},
                   {"unversioned_files", use.unversionedFiles}});
  return all;
}

void reportBucketUses(const std::string& subject, const StoredBackup& backup, bool json) {
  printBucketUses(subject, backup.buckets, backup.form == BackupForm::kDelta, json);
}

void reportBucketUses(const RestoreTotals& totals) {
  printBucketUses("", totals.buckets, false, false);
}

void reportNewestBucketUses(const std::string& destination,
                            const std::vector<StoredBackup>& backups, bool json) {
  std::map<std::string, const StoredBackup*> newest;
  for (const auto& each : backups)
    if (!each.buckets.empty()) newest[each.className] = &each;
  for (const auto& [name, each] : newest)
    reportBucketUses(fmt::format("{} at {}, backup {}: ", name, destination, each->id.substr(0, 8)),
                     *each, json);
}

BucketAccess connectToBuckets(const Mount& mount) {
  const auto admin = std::make_shared<BucketAdmin>(withPresentServers(mount));
  BucketAccess access{.send = [admin](InodeId inode, const FillBucketRequest& fill) {
    return admin->send(inode, fill);
  }};
  for (const auto& [name, bucket] : admin->survey().buckets)
    if (!bucket.agents.empty()) access.served.insert(name);
  return access;
}

}  // namespace trainfs::tfs
