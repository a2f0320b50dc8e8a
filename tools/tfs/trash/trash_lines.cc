#include "tfs/trash/trash_lines.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <ctime>

#include "admin/output/counts.h"
#include "admin/output/durations.h"
#include "admin/output/sizes.h"
#include "tfs/cli/input_text.h"
#include "tfs/find/find_times.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kRemovalDigits = 16;

}  // namespace

bool TrashId::matches(uint64_t removal) const {
  return formatRemovalId(removal).starts_with(digits);
}

std::optional<uint64_t> TrashId::wholeRemoval() const {
  return digits.size() == kRemovalDigits ? parseDigits<uint64_t>(digits, 16) : std::nullopt;
}

std::optional<TrashId> parseTrashId(const std::string& text) {
  const size_t dot = text.find('.');
  TrashId id{.digits = lowerCase(text.substr(0, dot)), .timeNs = std::nullopt};
  if (id.digits.size() > kRemovalDigits || !parseDigits<uint64_t>(id.digits, 16) ||
      id.wholeRemoval() == uint64_t{0})
    return std::nullopt;
  if (dot == std::string::npos) return id;
  id.timeNs = parseDigits<uint64_t>(text.substr(dot + 1));
  return id.timeNs ? std::optional(id) : std::nullopt;
}

std::string formatRemovalId(uint64_t removal) {
  return fmt::format("{:016x}", removal);
}

std::string formatEntryId(const TrashLine& entry) {
  return fmt::format("{:016x}.{}", entry.removal, entry.lastNs);
}

uint64_t nanosecondsBefore(uint64_t nowNs, uint64_t seconds) {
  return seconds > nowNs / kTrashSecondNs ? 0 : nowNs - (seconds * kTrashSecondNs);
}

std::optional<uint64_t> parseTrashTime(const std::string& text, uint64_t nowNs) {
  if (const auto moment = parseMoment(text, static_cast<time_t>(nowNs / kTrashSecondNs))) {
    const auto seconds = static_cast<uint64_t>(std::max<time_t>(moment->tv_sec, 0));
    return std::min<uint64_t>(seconds, UINT64_MAX / kTrashSecondNs) * kTrashSecondNs;
  }
  // A number without a unit is more likely a mistyped date than seconds.
  uint64_t seconds = 0;
  if (parseUnsigned(text) || !parseDuration(text, seconds)) return std::nullopt;
  return nanosecondsBefore(nowNs, seconds);
}

std::string describeTrashCounts(const TrashCounts& counts) {
  return fmt::format("{} and {} {} ({})", counted(counts.files, "file"), counts.directories,
                     counts.directories == 1 ? "directory" : "directories",
                     formatBytes(counts.bytes));
}

void addTrashLine(std::optional<TrashLine>& sum, const TrashLine& line) {
  if (sum)
    sum->merge(line);
  else
    sum = line;
}

void sortNewestLast(std::vector<TrashLine>& lines) {
  std::ranges::sort(lines, [](const TrashLine& one, const TrashLine& other) {
    return std::tie(one.lastNs, one.removal, one.path) <
           std::tie(other.lastNs, other.removal, other.path);
  });
}

void RemovalTable::add(const TrashLine& line) {
  const auto [known, isNew] = removals_.try_emplace(line.removal, line);
  if (!isNew) known->second.merge(line);
  if (removals_.size() <= limit_) return;
  const auto all = newestLast();
  for (size_t i = 0; i < all.size() / 2; ++i) removals_.erase(all[i].removal);
  isComplete_ = false;
}

std::vector<TrashLine> RemovalTable::newestLast() const {
  std::vector<TrashLine> lines;
  for (const auto& [removal, line] : removals_) lines.push_back(line);
  sortNewestLast(lines);
  return lines;
}

void TrashNotices::add(const TrashNotice& notice) {
  const std::tuple key(notice.kind, notice.path, notice.number);
  if (seen_.contains(key)) return;
  ++count_;
  if (notice.kind != TrashNotice::kStillShared && notice.kind != TrashNotice::kStillLinked)
    hasFailure_ = true;
  if (first_.size() == limit_) return;
  seen_.insert(key);
  first_.push_back(notice);
}

const char* trashNoticeName(TrashNotice::Kind kind) {
  static constexpr std::array kNames = {"expired", "incomplete",    "bypassed",
                                        "exists",  "being_written", "lost",
                                        "refused", "still_shared",  "still_linked"};
  static_assert(kNames.size() == TrashNotice::kStillLinked + 1);
  return kNames.at(kind);
}

std::string describeTrashNotice(const TrashNotice& notice) {
  switch (notice.kind) {
    case TrashNotice::kExpired:
      return "it, or a part of it, has expired or was purged from the trash";
    case TrashNotice::kIncomplete:
      return fmt::format("{} of its entries {} too new to be kept, or purged", notice.number,
                         notice.number == 1 ? "was" : "were");
    case TrashNotice::kBypassed:
      return "it was excluded from the trash, so its entries were not kept";
    case TrashNotice::kExists:
      return "another file has this name; move that away, or use --to";
    case TrashNotice::kBeingWritten:
      return "a process still has it open for writing; try again when that has closed it";
    case TrashNotice::kLost:
      return "its data was on an OST that is lost";
    case TrashNotice::kStillShared:
      return "a snapshot or a clone still has its data";
    case TrashNotice::kStillLinked:
      return "its data remains: it has another name, perhaps in the trash, or is open";
    case TrashNotice::kRefused:
      break;
  }
  return std::strerror(static_cast<int>(notice.number));
}

}  // namespace trainfs::tfs
