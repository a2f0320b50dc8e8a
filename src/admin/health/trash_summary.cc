#include "admin/health/trash_summary.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdint>
#include <nlohmann/json.hpp>

#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/sizes.h"

namespace trainfs::tfs {
namespace {

// By the clock of the MDS.
uint64_t trashAgeSeconds(const TrashSummary& trash, uint64_t thenSeconds) {
  return trash.nowSeconds - std::min(trash.nowSeconds, thenSeconds);
}

nlohmann::json trashTimeJson(uint64_t seconds) {
  if (seconds == 0) return nullptr;
  return jsonTime({static_cast<int64_t>(seconds), 0});
}

}  // namespace

bool usesTrash(const ClusterStatus& status) {
  return status.config.valueOf(kTrash, 0) != 0 || status.trash.entries != 0;
}

// An early purge is of interest while the entries that it took would still be there.
std::string describeTrashSummary(const ClusterStatus& status) {
  const TrashSummary& trash = status.trash;
  const uint64_t keepSeconds = status.config.valueOf(kTrash, 0);
  std::string text = keepSeconds == 0
                         ? "trash: off; "
                         : "trash: keeps removals for " + formatDuration(keepSeconds) + "; ";
  if (trash.entries == 0)
    text += "empty";
  else
    text += fmt::format("{} {}, {} (counted as free), back to {} ago", trash.entries,
                        trash.entries == 1 ? "entry" : "entries", formatBytes(trash.dataBytes),
                        formatDuration(trashAgeSeconds(trash, trash.oldestSeconds)));
  if (const uint64_t age = trashAgeSeconds(trash, trash.purgedEarlySeconds);
      trash.purgedEarlySeconds != 0 && age < keepSeconds)
    text += "; last purged early " + formatDuration(age) + " ago";
  return text;
}

nlohmann::json trashSummaryJson(const ClusterStatus& status) {
  const TrashSummary& trash = status.trash;
  return {{"keep_seconds", status.config.valueOf(kTrash, 0)},
          {"entries", trash.entries},
          {"bytes", trash.dataBytes},
          {"metadata_bytes", trash.metadataBytes},
          {"oldest", trashTimeJson(trash.oldestSeconds)},
          {"oldest_age_seconds", trash.oldestSeconds == 0
                                     ? nlohmann::json()
                                     : nlohmann::json(trashAgeSeconds(trash, trash.oldestSeconds))},
          {"purged_early", trashTimeJson(trash.purgedEarlySeconds)}};
}

}  // namespace trainfs::tfs
