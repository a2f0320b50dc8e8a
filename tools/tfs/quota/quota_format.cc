#include "tfs/quota/quota_format.h"

#include <spdlog/fmt/fmt.h>

#include <nlohmann/json.hpp>

#include "admin/output/durations.h"
#include "admin/output/json_text.h"

namespace trainfs::tfs {
namespace {

// As lfs calls them.
const char* shortKindName(QuotaKind kind) {
  constexpr const char* kNames[] = {"usr", "grp", "prj"};
  return kNames[static_cast<int>(kind)];
}

// Every cell ends with a space, so that values too large for it stay apart.
std::string cell(const std::string& text, int width = 7) {
  return fmt::format("{:>{}} ", text, width);
}

std::string usedCell(const std::string& text, const QuotaOf& quota) {
  bool reached = quota.hard != 0 && quota.used >= quota.hard;
  bool exceeded = quota.graceEnds != 0;
  return reached || exceeded ? cell(text + "*") : cell(text);
}

std::string size(uint64_t bytes, bool human) {
  uint64_t kbytes = bytes / 1024 + (bytes % 1024 != 0);
  if (!human) return std::to_string(kbytes);
  if (kbytes < 1024) return std::to_string(kbytes) + "k";
  auto value = static_cast<double>(kbytes);
  const char* unit = "kMGTPE";
  for (; value >= 1024; value /= 1024) unit++;
  return fmt::format("{:.4g}{}", value, *unit);
}

std::string grace(const QuotaOf& quota, int64_t now) {
  if (quota.graceEnds == 0) return "-";
  if (quota.graceEnds <= now) return "expired";
  return formatDuration(static_cast<uint64_t>(quota.graceEnds - now));
}

nlohmann::json quotaOfJson(const QuotaOf& quota) {
  return {{"used", quota.used},
          {"soft_limit", quota.soft},
          {"hard_limit", quota.hard},
          {"grace_ends", quota.graceEnds == 0 ? nlohmann::json()
                                              : nlohmann::json(jsonTime({quota.graceEnds, 0}))}};
}

}  // namespace

std::string quotaTitle(QuotaOwner owner, const std::string& name, QuotaTable table) {
  const char* kind = shortKindName(owner.kind);
  std::string title =
      table.owners ? fmt::format("Disk {} quotas\n", kind)
                   : fmt::format("Disk quotas for {} {} ({}id {}):\n", kind, name, *kind, owner.id);
  title += cell("Filesystem", 15);
  if (table.owners) title += cell("quota_id", 9);
  title += cell(table.human ? "used" : "kbytes");
  for (const char* column : {"bquota", "blimit", "bgrace", "files", "iquota", "ilimit", "igrace"})
    title += cell(column);
  return title + "\n";
}

std::string quotaRow(const std::string& mountPoint, const std::string& name, const Quota& quota,
                     int64_t now, QuotaTable table) {
  const QuotaOf &bytes = quota.bytes, &inodes = quota.inodes;
  std::string row = cell(mountPoint, 15);
  if (table.owners) row += cell(name, 9);
  row += usedCell(size(bytes.used, table.human), bytes);
  row += cell(size(bytes.soft, table.human)) + cell(size(bytes.hard, table.human));
  row += cell(grace(bytes, now));
  row += usedCell(std::to_string(inodes.used), inodes);
  row += cell(std::to_string(inodes.soft)) + cell(std::to_string(inodes.hard));
  return row + cell(grace(inodes, now)) + "\n";
}

nlohmann::json quotaJson(const std::string& mountPoint, QuotaKind kind, const std::string& name,
                         const Quota& quota) {
  return {{"mounted_on", mountPoint},
          {"type", kindName(kind)},
          {"id", quota.id},
          {"name", name},
          {"bytes", quotaOfJson(quota.bytes)},
          {"inodes", quotaOfJson(quota.inodes)}};
}

}  // namespace trainfs::tfs
