#include "backup/restore/backup_choice.h"

#include <algorithm>
#include <map>

#include "admin/output/plain_text.h"
#include "trainfs/base/stable_sort.h"

namespace trainfs::tfs {
namespace {

struct BackedUpSite {
  bool hasFiles = false;
  bool isAdopted = true;
  int64_t newestSeconds = 0;
};
using BackedUpSites = std::map<std::string, BackedUpSite>;  // by UUID; empty: release 0.2.0

BackedUpSites sitesUntil(const KnownBackups& known, int64_t seconds) {
  BackedUpSites sites;
  for (const auto& each : known.backups) {
    if (each.className.empty() || each.className == backup::kCheckpointClass ||
        each.seconds > seconds)
      continue;
    auto& site = sites[each.fileSystem];
    // Release 0.2.0 has not counted them.
    site.hasFiles |= each.treeFiles != 0 || each.fileSystem.empty();
    site.isAdopted &= known.adopted.contains(each.id);
    site.newestSeconds = std::max(site.newestSeconds, each.seconds);
  }
  return sites;
}

std::string defaultSite(const KnownBackups& known, const BackedUpSites& sites, const Warn& warn) {
  const auto& own = known.fileSystem;
  if (sites.empty()) return own;
  const auto chosen = std::ranges::max_element(sites, {}, [&](const auto& each) {
    return std::tuple(each.second.hasFiles, !own.empty() && each.first == own,
                      each.second.newestSeconds);
  });
  const auto& uuid = chosen->first;
  if (uuid != own && (!uuid.empty() || sites.size() > 1))
    warn("using the backups of " + (uuid.empty() ? "release 0.2.0" : "the file system " + uuid) +
         (own.empty() ? "" : ", because this file system has none with files from that time"));
  for (const auto& [other, site] : sites) {
    if (other == uuid || !site.hasFiles || (other.empty() && site.isAdopted)) continue;
    warn(known.destination + " also has backups " +
         (other.empty() ? "of release 0.2.0, which may be " : "") +
         "of another file system; to restore those, add --file-system " + backup::ownerName(other));
  }
  return uuid;
}

}  // namespace

std::string ownerWithPrefix(const std::set<std::string>& owners, const std::string& prefix,
                            const std::string& lack) {
  std::vector<std::string> found;
  for (const auto& uuid : owners)
    if (backup::ownerName(uuid).starts_with(prefix)) found.push_back(uuid);
  if (found.empty())
    throw Failure(ENOENT,
                  lack + " " + printable(prefix) + " from that time; see `tfs backup list`");
  if (found.size() > 1)
    throw Failure(EINVAL, "--file-system " + printable(prefix) + " matches both " +
                              printable(backup::ownerName(found[0])) + " and " +
                              printable(found[1]) + "; give more of the UUID");
  return found[0];
}

std::string chooseOwner(const KnownBackups& known, const BackupScope& scope, const Warn& warn) {
  const auto sites = sitesUntil(known, scope.seconds);
  if (scope.fileSystem.empty()) return defaultSite(known, sites, warn);
  std::set<std::string> owners;
  for (const auto& [uuid, site] : sites) owners.insert(uuid);
  return ownerWithPrefix(owners, scope.fileSystem,
                         known.destination + " has no backup of the file system");
}

BackupChain requireChain(const Repository& repository, const StoredBackup& last) {
  auto chain = repository.chainOf(last);
  if (chain.empty())
    throw Failure(EUCLEAN, "the backup " + last.id.substr(0, 8) + " of " + last.className + " at " +
                               repository.name() +
                               " needs an earlier one that is gone; restore another with --time");
  return chain;
}

std::vector<BackupChain> chooseChains(const backup::Policy& policy, const Repository& repository,
                                      const BackupScope& scope,
                                      const std::set<std::string>& adopted, bool wantsAll,
                                      const Warn& warn) {
  if (!repository.unreadable().empty()) warn(repository.unreadable());
  const auto& backups = repository.backups();
  const auto site =
      chooseOwner({repository.name(), backups, repository.fileSystem(), adopted}, scope, warn);
  std::vector<BackupChain> chains;
  for (const auto& each : policy.classes) {
    if (!isChosen(scope.classes, each.name)) continue;
    const auto* found = backup::newestUntil(backups, each.name, site, scope.seconds);
    if (found == nullptr) found = backup::newestUntil(backups, each.name, "", scope.seconds);
    if (found != nullptr && found->fileSystem != site && !adopted.contains(found->id))
      warn("the class " + each.name +
           " has only a backup of release 0.2.0, which may be of another file system");
    if (found != nullptr)
      chains.push_back(requireChain(repository, *found));
    else if (!each.destinations.empty() && wantsAll)
      warn(repository.name() + " has no backup of the class " + each.name + " from that time");
  }
  if (chains.empty())
    throw Failure(ENOENT,
                  repository.name() + " has no backup from that time; see `tfs backup list`");
  stableSort(chains, {}, [](const auto& chain) { return chain.back().seconds; });
  return chains;
}

}  // namespace trainfs::tfs
