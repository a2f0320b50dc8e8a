#include "tfs/backup/stored_backups.h"

#include <algorithm>
#include <cstdio>
#include <ctime>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "admin/health/backup_health.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "backup/upkeep.h"
#include "tfs/backup/backup_commands.h"
#include "tfs/backup/bucket_notes.h"

namespace trainfs::tfs {
namespace {

// A destination, with what the mounted file system knows about it.
struct OpenDestination {
  const Repository& repository;
  const DestinationNotes* notes;  // null: they are out of reach
  const std::vector<backup::JobStatus>& statuses;

  backup::ExpiryPlan plan(const backup::Policy& policy) const {
    return planExpiryAt(policy, repository, notes, statuses, std::time(nullptr));
  }
};

enum class DestinationUse : uint8_t { kList, kVerify, kChangeNotes };

// A destination that fails does not keep the others from being used.
int forEachRepository(const backup::Policy& policy, const BackupRequest& request,
                      DestinationUse kind, const std::function<void(const OpenDestination&)>& use) {
  const auto fileSystem = fileSystemOf(policy);
  std::optional<Folder> work;
  std::vector<backup::JobStatus> statuses;
  try {
    if (kind == DestinationUse::kChangeNotes) {
      if (geteuid() != 0) throw Failure(EPERM, "only root can " + request.verb + " backups");
      statuses = askStatus(mountOfBackupSource(policy));
      if (fileSystem.empty()) throw Failure(EIO, "cannot query the MDS for its UUID");
      work = openBackupWork(policy);
    } else if (!fileSystem.empty()) {
      statuses = askStatus(mountOfBackupSource(policy));
      work = findBackupWork(policy);
    }
  } catch (const Failure& error) {
    if (kind == DestinationUse::kChangeNotes) throw;
    warning(kBackup.name, error.what());
  }
  int code = 0;
  for (const auto& destination : policy.destinations) {
    if (!isChosen(request.destinations, destination.name)) continue;
    try {
      std::optional<DestinationNotes> notes;
      if (work) notes.emplace(*work, destination.name);
      if (notes && kind == DestinationUse::kVerify) notes->lockForVerify(warningsOf(kBackup.name));
      if (notes && kind == DestinationUse::kChangeNotes)
        notes->lockShared(warningsOf(kBackup.name));
      const Repository repository(destination, fileSystem, false);
      if (!repository.unreadable().empty()) warning(kBackup.name, repository.unreadable());
      use({repository, notes ? &*notes : nullptr, statuses});
    } catch (const Failure& error) {
      failure(kBackup.name, destination.name + ": " + error.what(), error.code);
      if (code == 0) code = error.code;
    }
  }
  return code;
}

std::string remarksOnBackup(const StoredBackup& backup, bool isHeld, bool isForeign) {
  std::string remarks = backup::formName(backup.form);
  if (backup.isPartial) remarks += ", partial";
  if (!backup.buckets.empty()) remarks += ", needs a bucket";
  if (isHeld) remarks += ", held";
  if (isForeign) remarks += ", of " + printable(backup::ownerName(backup.fileSystem));
  return remarks;
}

void publishExpiryCounts(const backup::Policy& policy, const OpenDestination& at) {
  const auto plan = at.plan(policy);
  const auto mount = mountOfBackupSource(policy);
  for (const auto& job : askStatus(mount))
    if (job.destination == at.repository.name())
      publishStatus(mount, withExpiryCounts(job, at.repository, plan), job);
}

// Returns how many it has adopted. An empty `owner` stands for the only one.
size_t adoptBackupsAt(const backup::Policy& policy, const OpenDestination& at, std::string owner) {
  const auto plan = at.plan(policy);
  std::map<std::string, std::set<std::string>> foreign;
  for (const auto& each : at.repository.backups())
    if (plan.foreign.contains(each.id)) foreign[backup::ownerName(each.fileSystem)].insert(each.id);
  if (owner.empty() && foreign.size() > 1) {
    std::string owners;
    for (const auto& [name, ids] : foreign) owners += " " + printable(name);
    throw Failure(EINVAL, "it has backups of several other file systems; name one of:" + owners);
  }
  if (owner.empty() && !foreign.empty()) owner = foreign.begin()->first;
  const auto& ids = foreign[owner];
  at.notes->add(DestinationNotes::Kind::kAdopted, ids);
  if (ids.empty())
    std::printf("%s: nothing to adopt\n", at.repository.name().c_str());
  else
    std::printf("%s: adopted %zu backups of %s\n", at.repository.name().c_str(), ids.size(),
                printable(owner).c_str());
  publishExpiryCounts(policy, at);
  return ids.size();
}

}  // namespace

int runBackupList(const backup::Policy& policy, const BackupRequest& request) {
  auto all = nlohmann::json::array();
  std::vector<TableRow> rows = {
      {"DESTINATION", "CLASS", "TIME", "FILES", "SIZE", "ADDED", "ID", "KIND"}};
  std::vector<std::string> ages;
  std::map<std::string, std::vector<StoredBackup>> withBuckets;  // by destination
  const uint64_t now = std::time(nullptr);
  const auto list = [&](const OpenDestination& at) {
    const auto& name = at.repository.name();
    const auto plan = at.plan(policy);
    for (const auto& each : at.repository.backups()) {
      if (each.className.empty() || !isChosen(request.classes, each.className)) continue;
      if (!each.buckets.empty()) withBuckets[name].push_back(each);
      const bool isHeld = plan.held.contains(each.id);
      const bool isForeign = plan.foreign.contains(each.id);
      all.push_back({{"destination", name},
                     {"class", each.className},
                     {"time", jsonTime({each.seconds, 0})},
                     {"files", each.files},
                     {"bytes", each.bytes},
                     {"added_bytes", each.addedBytes},
                     {"id", each.id},
                     {"file_system", textOrNull(each.fileSystem)},
                     {"form", backup::formName(each.form)},
                     {"partial", each.isPartial},
                     {"held", isHeld},
                     {"foreign", isForeign},
                     {"buckets", bucketUsesJson(each.buckets)}});
      all.back().update(backupAgesJson(backup::statusOf(at.statuses, each.className, name), now));
      rows.push_back({name, printable(each.className), formatMoment(each.seconds),
                      std::to_string(each.files), formatBytes(each.bytes),
                      formatBytes(each.addedBytes), each.id.substr(0, 8),
                      remarksOnBackup(each, isHeld, isForeign)});
    }
    for (const auto& job : at.statuses)
      if (job.destination == name && isChosen(request.classes, job.className))
        ages.push_back(describeBackupAges(job, now));
  };
  const int code = forEachRepository(policy, request, DestinationUse::kList, list);
  if (request.json) {
    printJson(all);
  } else {
    for (const auto& line : layOutTable(rows, "lllrrrll")) std::puts(line.c_str());
    if (!ages.empty() || !withBuckets.empty()) std::puts("");
    for (const auto& line : ages) std::puts(line.c_str());
  }
  for (const auto& [name, backups] : withBuckets)
    reportNewestBucketUses(name, backups, request.json);
  return code;
}

int runBackupVerify(const backup::Policy& policy, const BackupRequest& request) {
  const auto verify = [&](const OpenDestination& at) {
    at.repository.verify(!request.quick);
    std::printf("%s: no errors%s\n", at.repository.name().c_str(),
                request.quick ? " in the structure" : "");
    reportNewestBucketUses(at.repository.name(), at.repository.backups(), false);
  };
  return forEachRepository(policy, request, DestinationUse::kVerify, verify);
}

int runBackupAdopt(const backup::Policy& policy, const BackupRequest& request) {
  if (request.words.size() > 1) return usageError(kBackup.name, "adopt takes at most one UUID");
  const std::string owner = request.words.empty() ? "" : request.words[0];
  size_t count = 0;
  const int code = forEachRepository(
      policy, request, DestinationUse::kChangeNotes,
      [&](const OpenDestination& at) { count += adoptBackupsAt(policy, at, owner); });
  if (code == 0 && count == 0 && !owner.empty())
    throw Failure(ENOENT,
                  "no foreign backup is of " + printable(owner) + "; see `tfs backup list`");
  return code;
}

int runBackupRelease(const backup::Policy& policy, const BackupRequest& request) {
  const auto release = [&](const OpenDestination& at) {
    const auto plan = at.plan(policy);
    const auto& name = at.repository.name();
    size_t count = 0;
    for (const auto& each : at.repository.backups()) {
      if (!plan.held.contains(each.id) || plan.foreign.contains(each.id) ||
          !isChosen(request.classes, each.className))
        continue;
      at.notes->add(DestinationNotes::Kind::kReleased, {each.id});
      std::printf("%s: released the backup of %s from %s\n", name.c_str(),
                  printable(each.className).c_str(), formatMoment(each.seconds).c_str());
      ++count;
    }
    if (count == 0) std::printf("%s: nothing to release\n", name.c_str());
    publishExpiryCounts(policy, at);
  };
  return forEachRepository(policy, request, DestinationUse::kChangeNotes, release);
}

}  // namespace trainfs::tfs
