#include "tfs/trash/trash_verbs.h"

#include <dirent.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/cli/command.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kTrashCommandName = "trash";

[[noreturn]] void failForTrashId(const TrashPlace& place, const std::string& what) {
  throw Failure(kExitTrashIncomplete, "the trash of " + place.path() + " has " + what);
}

uint64_t findRemoval(const TrashPlace& place, const TrashId& id, uint16_t depthMax) {
  if (const auto whole = id.wholeRemoval()) return *whole;
  uint64_t found = 0;
  TrashRequest request;
  request.path = place.relative();
  request.depthMax = depthMax;
  place.walk(TrashVerb::kList, request, [&](const TrashPage& page) {
    for (const TrashLine& line : page.lines) {
      if (line.removal == found || !id.matches(line.removal)) continue;
      if (found != 0)
        failForTrashId(place, "several removals whose ID begins with " + id.digits + ", such as " +
                                  formatRemovalId(found) + " and " + formatRemovalId(line.removal));
      found = line.removal;
    }
  });
  if (found == 0) failForTrashId(place, "no removal whose ID begins with " + id.digits);
  return found;
}

// The entries that one command of the MDS has removed share their time, so the path must tell them
// apart. The entries of a directory went before it did.
void selectVersion(const TrashPlace& place, uint64_t timeNs, bool mayNarrow,
                   TrashRequest& request) {
  request.filter.sinceNs = request.filter.untilNs = timeNs;
  const auto found = sumUpTrash(place, request);
  if (!found) failForTrashId(place, "no entry with that ID");
  if (found->type == DT_UNKNOWN || (found->path != request.path && !mayNarrow))
    throw Failure(kExitTrashIncomplete, "that ID belongs to entries below " + place.path() +
                                            "; give the path of one of them");
  request.path = found->path;
  if (found->type == DT_DIR) request.filter.sinceNs = 0;
}

}  // namespace

int forEachTrashPath(const TrashOptions& options, const TrashWork& work) {
  auto results = nlohmann::json::array();
  const int status = firstErrorOf(options.paths, [&](const std::string& path) {
    nlohmann::json result = {{"path", path}, {"error", nullptr}};
    int code = 0;
    try {
      code = work(path, result);
    } catch (const Failure& error) {
      result["error"] = error.message;
      code = failure(kTrashCommandName, error.message, error.code);
    }
    if (options.json) results.push_back(std::move(result));
    return code;
  });
  if (options.json) printJson(results);
  return status;
}

TrashRequest selectInTrash(const TrashPlace& place, const TrashOptions& options) {
  TrashRequest request;
  request.path = place.relative();
  request.depthMax = options.depthMax;
  if (options.id) request.filter.removal = findRemoval(place, *options.id, options.depthMax);
  if (options.id && options.id->timeNs)
    selectVersion(place, *options.id->timeNs, !options.to, request);
  request.filter.sinceNs = std::max(request.filter.sinceNs, options.times.sinceNs);
  request.filter.untilNs = std::min(request.filter.untilNs, options.times.untilNs);
  return request;
}

std::optional<TrashLine> sumUpTrash(const TrashPlace& place, const TrashRequest& request) {
  std::optional<TrashLine> sum;
  place.walk(TrashVerb::kList, request, [&](const TrashPage& page) {
    for (const TrashLine& line : page.lines) addTrashLine(sum, line);
  });
  return sum;
}

TrashOutcome changeTrash(const TrashPlace& place, TrashVerb verb, const TrashRequest& request) {
  TrashOutcome outcome{TrashCounts(), TrashNotices(), Failure()};
  try {
    place.walk(verb, request, [&](const TrashPage& page) {
      outcome.done += page.done;
      for (const TrashNotice& notice : page.notices) outcome.notices.add(notice);
    });
  } catch (const Failure& error) {
    outcome.failure = error;
  }
  return outcome;
}

void addTrashCounts(nlohmann::json& result, const TrashCounts& counts) {
  result["files"] = counts.files;
  result["directories"] = counts.directories;
  result["bytes"] = counts.bytes;
}

void reportTrashNotices(const TrashPlace& place, const TrashNotices& notices, bool json,
                        nlohmann::json& result) {
  constexpr size_t kPrintedMax = 20;
  result["notice_count"] = notices.count();
  result["notices"] = nlohmann::json::array();
  size_t printed = 0;
  for (const TrashNotice& notice : notices.first()) {
    const std::string path = place.absolute(notice.path), message = describeTrashNotice(notice);
    if (json)
      result["notices"].push_back({{"kind", trashNoticeName(notice.kind)},
                                   {"path", path},
                                   {"number", notice.number},
                                   {"message", message}});
    else if (printed++ < kPrintedMax)
      warnOfTrash(std::string(path).append(": ").append(message));
  }
  if (!json && notices.count() > kPrintedMax)
    warnOfTrash("and " + std::to_string(notices.count() - kPrintedMax) +
                " more; --json lists them");
}

void warnIfNothingIsKept(const TrashPlace& place) {
  if (!place.isTrashOn())
    warnOfTrash("the trash is off; an administrator can turn it on with: tfs set_param trash=24h");
  if (const auto excluded = place.excludedBy())
    warnOfTrash(*excluded + " is excluded from the trash; to change that: tfs trash include " +
                shellWord(*excluded));
}

void warnOfTrash(const std::string& what) {
  warning(kTrashCommandName, what);
}

}  // namespace trainfs::tfs
