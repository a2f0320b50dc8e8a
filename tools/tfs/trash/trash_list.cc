// tfs trash list
#include <dirent.h>

#include <array>
#include <cstdio>
#include <ctime>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "admin/services/quota_owner.h"
#include "tfs/trash/trash_verbs.h"

namespace trainfs::tfs {
namespace {

std::string removalTimeJson(uint64_t timeNs) {
  return jsonTime({static_cast<int64_t>(timeNs / kTrashSecondNs),
                   static_cast<uint32_t>(timeNs % kTrashSecondNs)});
}

// In the local time zone, as --since takes it.
std::string removalTimeText(uint64_t timeNs) {
  const auto seconds = static_cast<time_t>(timeNs / kTrashSecondNs);
  tm parts{};
  localtime_r(&seconds, &parts);
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M:%S", &parts)};
}

nlohmann::json removedTypeJson(uint8_t type) {
  if (type == DT_UNKNOWN) return nullptr;
  if (type == DT_DIR) return "directory";
  if (type == DT_LNK) return "symlink";
  return type == DT_REG ? "file" : "special";
}

class TrashListing {
 public:
  TrashListing(const TrashPlace& place, const TrashOptions& options)
      : place_(place), options_(options) {}

  void run() {
    TrashRequest request = selectInTrash(place_, options_);
    request.listsEntries = options_.listsEntries;
    place_.walk(TrashVerb::kList, request, [this](const TrashPage& page) { take(page); });
    if (!options_.listsEntries) lines_ = removals_.newestLast();
    std::erase_if(lines_, [](const TrashLine& line) { return entriesIn(line.counts) == 0; });
    nlohmann::json result;
    const bool isOneObject = options_.json && !options_.listsEntries;
    if (!isOneObject) printLines();
    reportTrashNotices(place_, notices_, isOneObject, result);
    if (isOneObject) return printObject(std::move(result));
    if (!options_.json && !hasPrinted_)
      std::printf("The trash has nothing of %s.\n", printable(place_.path()).c_str());
    if (!removals_.isComplete())
      warnOfTrash(
          "there are too many removals: older ones are missing, and counts may be too low; give a "
          "longer path, --since or --entries");
    warnIfNothingIsKept(place_);
  }

 private:
  // More entries than fit into memory are printed in several sorted parts.
  void take(const TrashPage& page) {
    for (const TrashNotice& notice : page.notices) notices_.add(notice);
    for (const TrashLine& line : page.lines) {
      if (!options_.listsEntries)
        removals_.add(line);
      else if (entriesIn(line.counts) != 0)
        lines_.push_back(line);
    }
    if (lines_.size() >= kTrashRowsMax) printLines();
  }

  void printLines() {
    auto lines = std::exchange(lines_, {});
    sortNewestLast(lines);
    hideProgress();
    if (options_.json) {
      for (const TrashLine& line : lines) printJsonLine(toJson(line));
      return;
    }
    if (lines.empty()) return;
    std::vector<TableRow> rows;
    if (!std::exchange(hasPrinted_, true))
      rows.push_back({"ID", "REMOVED", "USER", "NODE", "FILES", "DIRS", "SIZE", "PATH"});
    for (const TrashLine& line : lines)
      rows.push_back({idOf(line), removalTimeText(line.lastNs), userOf(line),
                      line.node.empty() ? "-" : line.node, std::to_string(line.counts.files),
                      std::to_string(line.counts.directories), formatBytes(line.counts.bytes),
                      place_.absolute(line.path)});
    for (const auto& text : layOutTable(rows, "llllrrrl")) std::puts(text.c_str());
  }

  void printObject(nlohmann::json result) {
    result["path"] = place_.path();
    result["enabled"] = place_.isTrashOn();
    result["excluded_by"] = textOrNull(place_.excludedBy().value_or(""));
    result["complete"] = removals_.isComplete();
    result["removals"] = nlohmann::json::array();
    for (const TrashLine& line : lines_) result["removals"].push_back(toJson(line));
    printJson(result);
  }

  nlohmann::json toJson(const TrashLine& line) {
    nlohmann::json json = {{"id", idOf(line)},
                           {"first_time", removalTimeJson(line.firstNs)},
                           {"time", removalTimeJson(line.lastNs)},
                           {"uid", line.uid},
                           {"user", userOf(line)},
                           {"node", line.node},
                           {"path", place_.absolute(line.path)},
                           {"type", removedTypeJson(line.type)}};
    addTrashCounts(json, line.counts);
    return json;
  }

  std::string idOf(const TrashLine& line) const {
    return options_.listsEntries ? formatEntryId(line) : formatRemovalId(line.removal);
  }

  const std::string& userOf(const TrashLine& line) {
    const auto [user, isNew] = users_.try_emplace(line.uid);
    if (isNew) user->second = ownerName({QuotaKind::kUser, line.uid});
    return user->second;
  }

  const TrashPlace& place_;
  const TrashOptions& options_;
  RemovalTable removals_;
  TrashNotices notices_;
  std::vector<TrashLine> lines_;  // not printed yet
  std::map<uint32_t, std::string> users_;
  bool hasPrinted_ = false;
};

}  // namespace

int listTrash(const TrashOptions& options) {
  const TrashPlace place(options.paths.front());
  TrashListing(place, options).run();
  return 0;
}

}  // namespace trainfs::tfs
