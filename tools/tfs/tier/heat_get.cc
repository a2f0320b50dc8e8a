// tfs heat_get: how often files are read.
#include <sys/xattr.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <nlohmann/json.hpp>
#include <sstream>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/cli/command_line.h"
#include "tiering/rules.h"

namespace trainfs::tfs {
namespace {

using Fields = std::vector<std::pair<std::string, std::string>>;

// Returns an errno, which it has reported.
int readHeat(const std::string& path, Fields& fields) {
  std::array<char, 4096> value{};
  const ssize_t length = getxattr(path.c_str(), tiering::kHeatXattr, value.data(), value.size());
  if (length < 0) {
    const int error = errno;
    const char* why = std::strerror(error);
    if (error == ENODATA) why = "only regular files have heat, and only with a current MDS";
    if (error == EOPNOTSUPP) why = "not on a trainfs mount, or its client is too old to track heat";
    return failure(kHeatGet.name, path + ": " + why, error);
  }
  std::istringstream lines(std::string(value.data(), length));
  for (std::string key, text; std::getline(lines, key, '=') && std::getline(lines, text);)
    fields.emplace_back(key, text);
  return 0;
}

nlohmann::json heatJson(const std::string& path, const Fields& fields) {
  nlohmann::json json = {{"path", path}};
  for (const auto& [key, text] : fields) {
    if (key == "tracked")
      json[key] = text == "1";
    else if (key == "tier" || key == "pin")
      json[key] = text == "none" ? nlohmann::json() : nlohmann::json(text);
    else
      json[key] = std::strtod(text.c_str(), nullptr);
  }
  return json;
}

int runHeatGet(int argc, char** argv) {
  bool json = false;
  auto [exitStatus, paths] = readCommandLine(kHeatGet, argc, argv, {{"json", 0, json}});
  if (exitStatus) return *exitStatus;
  if (paths.empty()) return usageError(kHeatGet.name, "at least one file must be specified");
  int result = 0;
  bool untracked = false;
  auto all = nlohmann::json::array();
  for (const std::string& path : paths) {
    Fields fields;
    if (const int error = readHeat(path, fields); error != 0) {
      if (result == 0) result = error;
      continue;
    }
    if (json) all.push_back(heatJson(path, fields));
    if (!json && paths.size() > 1) std::printf("%s\n", printable(path).c_str());
    for (const auto& [key, text] : fields) {
      if (key == "tracked")
        untracked = untracked || text == "0";
      else if (!json)
        std::printf("%s: %s\n", key.c_str(), text.c_str());
    }
  }
  if (json) printJson(all);
  if (untracked)
    warning(kHeatGet.name,
            "reads are not being counted; at feature level 5 (see `tfs upgrade`), root can run "
            "`tfs set_param heat=1`");
  return result;
}

constexpr const char* kHeatGetHelp = R"(Usage: tfs heat_get [--json] FILE...
Shows how often and how each file is read by all clients, and which tier has it. An open for reading
counts as one read, and so does each further pass over the file. Other clients report their reads
within about 10 seconds.

  reads_per_hour             average over about the last hour
  sustained_reads_per_hour   average over about the last day
  bytes_per_hour             over the last hour, without what the kernel's page cache has served
  random_share               0: all reads were sequential; 1: all were random
  idle_hours                 time since the last read
  tier                       hot, warm or cold; none if the data is on several tiers or on none
  pin                        the tier on which a pin or a rule keeps the file, or none

      --json             print JSON

Example:
  tfs heat_get /mnt/trainfs/datasets/current/shard-0000.tar
)";

}  // namespace

const Command kHeatGet = {"heat_get", "show how often files are read", kHeatGetHelp, runHeatGet};

}  // namespace trainfs::tfs
