#include "tfs/backup/checkpoint_choice.h"

#include <cerrno>
#include <map>
#include <optional>
#include <set>

#include "admin/cluster/failure.h"
#include "admin/output/plain_text.h"
#include "backup/restore/backup_choice.h"
#include "tfs/backup/backup_options.h"

namespace trainfs::tfs {
namespace {

using LastCheckpoints = std::map<std::string, const StoredBackup*>;  // by UUID

std::string listLastCheckpoints(const LastCheckpoints& all) {
  std::string text;
  for (const auto& [uuid, last] : all) {
    if (uuid.empty()) continue;
    text += (text.empty() ? "" : ", ") + printable(uuid) + " (last on " +
            formatMoment(last->seconds) + ", " + std::to_string(last->bytes) + " bytes)";
  }
  return text;
}

}  // namespace

CheckpointChoice chooseCheckpoint(const std::string& destination,
                                  const std::vector<StoredBackup>& backups,
                                  const std::string& fileSystem, int64_t seconds) {
  LastCheckpoints all;
  std::set<std::string> owners;
  for (const auto& each : backups) {
    if (each.className != backup::kCheckpointClass) continue;
    all[each.fileSystem] = &each;
    owners.insert(each.fileSystem);
  }
  const size_t uuids = all.size() - all.count("");
  if (fileSystem.empty() && uuids > 1)
    throw Failure(EINVAL, destination + " has checkpoints of several file systems: " +
                              listLastCheckpoints(all) + "; choose one with --file-system UUID");
  std::optional<std::string> owner;
  if (!fileSystem.empty())
    owner = ownerWithPrefix(owners, fileSystem, destination + " has no checkpoint of");
  if (const auto* found = backup::newestUntil(backups, backup::kCheckpointClass, owner, seconds)) {
    if (owner || found->fileSystem.empty() || !all.contains("")) return {*found, ""};
    return {*found,
            "this checkpoint is of file system " + printable(found->fileSystem) + ", but " +
                destination +
                " also has checkpoints without a UUID; if that file system has replaced the lost "
                "one, format the targets again and give --file-system untagged"};
  }
  // The file system may have been upgraded since that time.
  if (const auto* found = backup::newestUntil(backups, backup::kCheckpointClass, "", seconds))
    return {*found, destination + " has no checkpoint of " + printable(fileSystem) +
                        " from that time; using one that records no UUID"};
  throw Failure(ENOENT, destination + " has no checkpoint" +
                            (fileSystem.empty() ? "" : " of " + printable(fileSystem)) +
                            " from that time; see `tfs backup list`");
}

}  // namespace trainfs::tfs
