// tfs trash empty
#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/output/plain_text.h"
#include "tfs/trash/trash_verbs.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

// The snapshots of the directories at and above the place that have an entry at its path.
std::vector<std::string> snapshotsThatHave(const TrashPlace& place) {
  std::vector<std::string> found;
  for (const Folder& directory : place.directories()) {
    if ((directory.marks().value_or(0) & kHasSnapshots) == 0) continue;
    std::string below = place.path().substr(directory.path().size());
    if (below.starts_with('/')) below.erase(0, 1);
    try {
      const auto snapshots = directory.tryOpen(kSnapshotsName);
      if (!snapshots) continue;
      for (const auto& name : snapshots->list())
        if (isExistingPath(joinPath(snapshots->pathOf(name), below)))
          found.push_back(snapshots->pathOf(name));
    } catch (const Failure& error) {
      warnOfTrash(error.message + "; its snapshots may still have " + place.path());
    }
  }
  return found;
}

void warnOfSnapshots(const std::string& path, const std::vector<std::string>& snapshots) {
  constexpr size_t kNamedMax = 20;
  for (size_t i = 0; i < snapshots.size() && i < kNamedMax; ++i)
    warnOfTrash("the snapshot " + snapshots[i] + " still has " + path);
  if (snapshots.size() > kNamedMax)
    warnOfTrash("and " + std::to_string(snapshots.size() - kNamedMax) + " more; --json lists them");
}

int emptyTrashAt(const std::string& path, const TrashOptions& options, nlohmann::json& result) {
  const TrashPlace place(path);
  result["path"] = place.path();
  const auto outcome = changeTrash(place, TrashVerb::kEmpty, selectInTrash(place, options));
  const bool hasPurged = entriesIn(outcome.done) != 0;
  addTrashCounts(result, outcome.done);
  if (!options.json && (hasPurged || !outcome.failure))
    std::printf("purged %s from the trash of %s\n", describeTrashCounts(outcome.done).c_str(),
                printable(place.path()).c_str());
  reportTrashNotices(place, outcome.notices, options.json, result);
  if (outcome.failure) throw Failure(outcome.failure.code, outcome.failure.message);
  std::vector<std::string> snapshots;
  if (hasPurged || !isExistingPath(place.path())) snapshots = snapshotsThatHave(place);
  result["snapshots"] = snapshots;
  if (!options.json) warnOfSnapshots(place.path(), snapshots);
  return outcome.notices.hasFailure() ? kExitTrashIncomplete : 0;
}

}  // namespace

int emptyTrash(const TrashOptions& options) {
  return forEachTrashPath(options, [&](const std::string& path, nlohmann::json& result) {
    return emptyTrashAt(path, options, result);
  });
}

}  // namespace trainfs::tfs
