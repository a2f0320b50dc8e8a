#include "tfs/status/df_format.h"

#include <spdlog/fmt/fmt.h>

#include <sstream>

#include "admin/health/trash_summary.h"
#include "striping/placement.h"
#include "trainfs/base/space.h"

namespace trainfs::tfs {
namespace {

struct DfColumn {
  const char* names;  // for --output
  const char* heading;
  int width = 0;  // the heading is aligned to its right end
};
// By DfField.
constexpr DfColumn kDfColumns[] = {{"source uuid device", "UUID                "},
                                   {"size total btotal", "1K-blocks", 11},
                                   {"used bused", "Used", 11},
                                   {"free bfree", "Free", 11},
                                   {"avail bavail", "Available", 11},
                                   {"pcent bpct usepct pct", "Use%"},
                                   {"itotal inodes", "Inodes", 11},
                                   {"iused", "IUsed", 11},
                                   {"iavail ifree", "IFree", 11},
                                   {"ipcent ipct iusepct", "IUse%"},
                                   {"target", "Mounted on"},
                                   {"state", ""}};
static_assert(std::size(kDfColumns) == static_cast<size_t>(DfField::kState) + 1);

const std::vector<DfField> kSpaceFields = {DfField::kSource,    DfField::kTotal,   DfField::kUsed,
                                           DfField::kAvailable, DfField::kPercent, DfField::kTarget,
                                           DfField::kState};
const std::vector<DfField> kInodeFields = {
    DfField::kSource,        DfField::kInodes, DfField::kInodesUsed, DfField::kInodesFree,
    DfField::kInodesPercent, DfField::kTarget, DfField::kState};

std::string cooked(uint64_t value, const DfOptions& options) {
  if (!options.human) return fmt::format("{:>11}", value);
  double base = options.si ? 1000 : 1024;
  const char* suffix = options.si ? "kMGTPEZY" : "KMGTPEZY";
  auto scaled = static_cast<double>(value);
  int steps = 0;
  for (; scaled > base; steps++) scaled /= base;
  if (steps == 0) return fmt::format("{:>11}", value);
  return fmt::format("{:>10.1f}{}", scaled, suffix[steps - 1]);
}

std::string bytes(uint64_t value, const DfOptions& options) {
  return cooked(options.human ? value : value / 1024, options);
}

// Rounded up, as df(1).
std::string percent(uint64_t used, uint64_t available) {
  unsigned __int128 all = static_cast<unsigned __int128>(used) + available;
  auto share =
      all == 0
          ? 0
          : static_cast<unsigned>((100 * static_cast<unsigned __int128>(used) + all - 1) / all);
  return fmt::format("{:3}%", share);
}

uint64_t minus(uint64_t a, uint64_t b) {
  return a > b ? a - b : 0;
}

std::string heading(DfField field, const DfOptions& options) {
  const DfColumn& column = kDfColumns[static_cast<size_t>(field)];
  const bool inBytes = field == DfField::kTotal && options.human;
  return fmt::format("{:>{}}", inBytes ? "bytes" : column.heading, column.width);
}

// What lfs appends when something is wrong: S out of space, I out of inodes. N, no new objects,
// is for a draining OST.
std::string state(const TargetStatus& target) {
  striping::OstSpace space{.totalBytes = target.totalBytes,
                           .availableBytes = target.availableBytes,
                           .files = target.files,
                           .freeFiles = target.freeFiles};
  std::string letters;
  if (striping::lacksBytes(space)) letters += 'S';
  if (striping::lacksInodes(space)) letters += 'I';
  return letters;
}

struct Row {
  std::string source, mountedOn;
  const TargetStatus& target;
  bool summary = false;
  bool draining = false;
};

std::string value(DfField field, const Row& row, const DfOptions& options) {
  const TargetStatus& target = row.target;
  uint64_t used = minus(target.totalBytes, target.freeBytes);
  uint64_t inodesUsed = minus(target.files, target.freeFiles);
  switch (field) {
    case DfField::kSource:
      return fmt::format("{:<20}", row.source);
    case DfField::kTotal:
      return bytes(target.totalBytes, options);
    case DfField::kUsed:
      return bytes(used, options);
    case DfField::kFree:
      return bytes(target.freeBytes, options);
    case DfField::kAvailable:
      return bytes(target.availableBytes, options);
    case DfField::kPercent:
      return percent(used, target.availableBytes);
    case DfField::kInodes:
      return cooked(target.files, options);
    case DfField::kInodesUsed:
      return cooked(inodesUsed, options);
    case DfField::kInodesFree:
      return cooked(target.freeFiles, options);
    case DfField::kInodesPercent:
      return percent(inodesUsed, target.freeFiles);
    case DfField::kTarget:
      return row.mountedOn;
    case DfField::kState:
      return row.summary ? "" : state(target) + (row.draining ? "N" : "");
  }
  return "";
}

template <typename Cell>
std::string joined(const std::vector<DfField>& fields, Cell cell) {
  std::string line;
  for (size_t i = 0; i < fields.size(); i++) {
    std::string text = cell(fields[i]);
    if (i > 0 && !text.empty()) line += " ";
    line += text;
  }
  return line + "\n";
}

}  // namespace

bool parseDfField(const std::string& name, DfField& field) {
  for (size_t i = 0; i < std::size(kDfColumns); ++i) {
    std::istringstream names(kDfColumns[i].names);
    for (std::string known; names >> known;)
      if (name == known) return field = static_cast<DfField>(i), true;
  }
  return false;
}

std::string dfFieldNames() {
  std::string names;
  for (const DfColumn& column : kDfColumns)
    names += (names.empty() ? "" : " ") + std::string(column.names);
  return names;
}

TargetStatus summarise(const ClusterStatus& status) {
  TargetStatus sum;
  auto addSpace = [&sum](const TargetStatus& target) {
    sum.totalBytes += target.totalBytes;
    sum.freeBytes += target.freeBytes;
    sum.availableBytes += target.availableBytes;
  };
  uint64_t objects = 0, freeObjects = 0;
  for (const TargetStatus& ost : status.osts) {
    if (!ost.active) continue;
    addSpace(ost);
    objects += ost.files;
    freeObjects += ost.freeFiles;
  }
  for (const TargetStatus& mdt : status.mdts) {
    if (!mdt.active) continue;
    if (status.osts.empty()) addSpace(mdt);
    sum.files += mdt.files;
    sum.freeFiles += mdt.freeFiles;
  }
  limitFilesToObjects(sum, objects, freeObjects);
  return sum;
}

std::string formatDf(const ClusterStatus& status, const std::string& mountPoint,
                     const DfOptions& options) {
  const auto& fields = !options.fields.empty() ? options.fields
                       : options.inodes        ? kInodeFields
                                               : kSpaceFields;
  bool one = options.mdt || options.ost;
  bool header = options.header && !one && !options.onlySummary;
  std::string text;
  if (header) text += joined(fields, [&](DfField field) { return heading(field, options); });
  auto addTargets = [&](const std::vector<TargetStatus>& targets, const char* kind,
                        std::optional<uint32_t> only) {
    for (const TargetStatus& target : targets) {
      if (only && target.index != *only) continue;
      Row row{fmt::format("{}-{}{:04x}_UUID", status.fsname, kind, target.index),
              fmt::format("{}[{}:{}]", mountPoint, kind, target.index), target};
      row.draining = kind[0] == 'O' && status.config.isDraining(target.index);
      if (target.active)
        text += joined(fields, [&](DfField field) { return value(field, row, options); });
      else if (kind[0] == 'O' && status.config.isLost(target.index, target.uuid))
        text += fmt::format("{:<20}: inactive device (lost)\n", row.source);
      else
        text += fmt::format("{:<20}: inactive device\n", row.source);
    }
  };
  if (!options.onlySummary && options.mdts) addTargets(status.mdts, "MDT", options.mdt);
  if (!options.onlySummary && options.osts) addTargets(status.osts, "OST", options.ost);
  if (!header && !options.onlySummary) return text;
  TargetStatus sum = summarise(status);
  Row row{"filesystem_summary:", mountPoint, sum, true};
  if (header) text += "\n";
  text += joined(fields, [&](DfField field) { return value(field, row, options); });
  if (header && options.fields.empty() && usesTrash(status))
    text += describeTrashSummary(status) + "\n";
  if (header) text += "\n";
  return text;
}

}  // namespace trainfs::tfs
