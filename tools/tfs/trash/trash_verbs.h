// The verbs of `tfs trash`, and what they share. For the main thread.
#pragma once

#include <cstdint>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "tfs/trash/trash_lines.h"
#include "tfs/trash/trash_place.h"

namespace trainfs::tfs {

// Something was not restored or emptied.
inline constexpr int kExitTrashIncomplete = 1;

struct TrashOptions {
  std::vector<std::string> paths;
  std::optional<TrashId> id;
  TrashFilter times;  // from --since and --older-than
  std::optional<std::string> to;
  uint16_t depthMax = kAnyTrashDepth;
  bool hasSince = false, all = false, listsEntries = false, isDryRun = false, json = false;
};

// These return the exit status. The first throws Failure.
int listTrash(const TrashOptions& options);
int restoreFromTrash(const TrashOptions& options);
int emptyTrash(const TrashOptions& options);

// Runs `work` for each path, also after a Failure, and returns the first status that is not 0.
// `work` fills in an object, and --json prints the array of these.
using TrashWork = std::function<int(const std::string& path, nlohmann::json& result)>;
int forEachTrashPath(const TrashOptions& options, const TrashWork& work);

// The request for what the options select below the place. It may have to list the trash for an
// ID, and throws Failure if that matches nothing or is ambiguous.
TrashRequest selectInTrash(const TrashPlace& place, const TrashOptions& options);
// All lines of the request in one. Nothing: there are none.
std::optional<TrashLine> sumUpTrash(const TrashPlace& place, const TrashRequest& request);

// What a restore or an emptying has done, also if a step has failed.
struct TrashOutcome {
  TrashCounts done;
  TrashNotices notices;
  Failure failure;
};
TrashOutcome changeTrash(const TrashPlace& place, TrashVerb verb, const TrashRequest& request);

void addTrashCounts(nlohmann::json& result, const TrashCounts& counts);
// Adds them to `result`. Unless `json` is set, it also prints the first ones on standard error.
void reportTrashNotices(const TrashPlace& place, const TrashNotices& notices, bool json,
                        nlohmann::json& result);
// Says on standard error if the trash is off, or if the place is excluded from it.
void warnIfNothingIsKept(const TrashPlace& place);
void warnOfTrash(const std::string& what);

}  // namespace trainfs::tfs
