// tfs set_param, tfs get_param: what holds for the whole cluster.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/cluster/chains.h"
#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/services/config_client.h"
#include "tfs/access/manager_warning.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kDefault = "default";

struct ParameterForm {
  const ParameterKind& kind;
  ValueUnit unit;
  std::optional<uint64_t> fallback;  // none: the default depends on the server
};
constexpr ParameterForm kForms[] = {{kAutoRebalance, ValueUnit::kNone, 0},
                                    {kBucketPrefetch, ValueUnit::kNone, 1},
                                    {kChainsPerOst, ValueUnit::kNone, kChainsPerOstDefault},
                                    {kDefaultCopies, ValueUnit::kNone, 1},
                                    {kCopiesInTwoRacks, ValueUnit::kNone, 0},
                                    {kCopiesShareNodes, ValueUnit::kNone, 0},
                                    {kEvictAfter, ValueUnit::kSeconds, std::nullopt},
                                    {kHeat, ValueUnit::kNone, std::nullopt},
                                    {kHeatHour, ValueUnit::kNone, kHeatHourDefault},
                                    {kMoveRate, ValueUnit::kMebibytes, kMoveRateDefault},
                                    {kParityAfter, ValueUnit::kSeconds, kParityAfterDefault},
                                    {kQosThreshold, ValueUnit::kNone, std::nullopt},
                                    {kQueuedRenames, ValueUnit::kNone, 0},
                                    {kRebalanceThreshold, ValueUnit::kNone,
                                     kRebalanceThresholdDefault},
                                    {kRebuildAfter, ValueUnit::kSeconds, kRebuildAfterDefault},
                                    {kRebuildRate, ValueUnit::kMebibytes, kRebuildRateDefault},
                                    {kReservedPort, ValueUnit::kNone, 1},
                                    {kScrubInterval, ValueUnit::kSeconds, kScrubIntervalDefault},
                                    {kScrubRate, ValueUnit::kMebibytes, kScrubRateDefault},
                                    {kTrash, ValueUnit::kSeconds, 0},
                                    {kTrashMinAge, ValueUnit::kSeconds, kTrashMinAgeDefault},
                                    {kWriteBehind, ValueUnit::kNone, 0}};
static_assert(std::size(kForms) == std::size(kParameterKinds));

bool hasSlash(const std::string& word) {
  return word.find('/') != word.npos;
}

// Parameters come first; what has a slash says which file system.
std::vector<std::string> takeNames(std::vector<std::string>& words) {
  auto places = std::ranges::find_if(words, hasSlash);
  std::vector<std::string> names(words.begin(), places);
  words.erase(words.begin(), places);
  return names;
}

// ---- get_param ----

nlohmann::json valueJson(const ClusterConfig& config, const ParameterKind& kind) {
  auto set = std::ranges::find(config.parameters, kind.name, &Parameter::name);
  return set == config.parameters.end() ? nlohmann::json() : nlohmann::json(set->value);
}

// In a form that set_param accepts. The older parameters are printed as plain numbers.
std::string valueText(const ClusterConfig& config, const ParameterForm& form) {
  if (!form.fallback) {
    auto value = valueJson(config, form.kind);
    return value.is_null() ? kDefault : value.dump();
  }
  uint64_t value = config.valueOf(form.kind, *form.fallback);
  if (form.unit == ValueUnit::kNone || value == 0) return std::to_string(value);
  if (form.unit == ValueUnit::kMebibytes) return std::to_string(value) + "M";
  return value % 86400 == 0 ? std::to_string(value / 86400) + "d" : formatDuration(value);
}

int runGetParam(int argc, char** argv) {
  const char* command = kGetParam.name;
  bool json = false;
  auto [exitStatus, words] = readCommandLine(kGetParam, argc, argv, {{"json", 0, json}});
  if (exitStatus) return *exitStatus;
  auto names = takeNames(words);
  for (auto& name : names)
    if (std::ranges::none_of(kParameterKinds, [&](auto& kind) { return name == kind.name; }))
      return failure(command, "unknown parameter '" + name + "'", ENOENT);
  nlohmann::json all = nlohmann::json::array();
  int result = forEachSource(command, words, [&](const Mount& mount) {
    auto status = askCluster(mount, kStatusSummary);
    if (!status.error.empty()) return unreachable(command, mount, status);
    for (auto& form : kForms) {
      auto& kind = form.kind;
      if (!names.empty() && std::ranges::find(names, kind.name) == names.end()) continue;
      if (json)
        all.push_back({{"fsname", status.fsname},
                       {"name", kind.name},
                       {"value", valueJson(status.config, kind)},
                       {"default", form.fallback ? nlohmann::json(*form.fallback)
                                                 : nlohmann::json()}});
      else
        std::printf("%s=%s\n", kind.name, valueText(status.config, form).c_str());
    }
    return 0;
  });
  if (json) printJson(all);
  return result;
}

// ---- set_param ----

struct ParameterValue {
  std::string name;
  std::optional<uint64_t> value;
};

// Returns whether the word is one.
bool parseAssignment(const std::string& word, ParameterValue& assignment) {
  auto equals = word.find('=');
  if (equals == word.npos) return false;
  assignment.name = word.substr(0, equals);
  auto value = word.substr(equals + 1);
  if (lowerCase(value) == kDefault) return true;
  const auto& name = assignment.name;
  if ((name == kQosThreshold.name || name == kRebalanceThreshold.name) && value.ends_with('%'))
    value.pop_back();
  if (name == kAutoRebalance.name || name == kHeat.name || name == kReservedPort.name ||
      name == kWriteBehind.name || name == kBucketPrefetch.name || name == kQueuedRenames.name) {
    value = lowerCase(value);
    if (value == "on" || value == "yes" || value == "true") value = "1";
    if (value == "off" || value == "no" || value == "false") value = "0";
  }
  if ((name == kTrash.name || name == kTrashMinAge.name) && parseBoolean(value) == false)
    value = "0";
  auto unit = ValueUnit::kNone;
  for (auto& form : kForms)
    if (assignment.name == form.kind.name) unit = form.unit;
  assignment.value = parseQuantity(value, unit);
  return assignment.value.has_value();
}

// The MDS would accept too many copies, and give new files fewer.
Failure assign(const Mount& mount, const ParameterValue& assignment) {
  uint64_t value = assignment.value.value_or(0);
  if (assignment.name == kDefaultCopies.name && value > 1 && value <= kCopiesMax) {
    auto status = askCluster(mount);
    Layout layout;
    layout.components.emplace_back().copies = static_cast<uint8_t>(value);
    if (status.error.empty() && status.featureLevel >= kLevelReplication)
      if (auto wrong = checkCopies(status, layout); !wrong.empty()) return {ERANGE, wrong};
  }
  return setParameter(mount, assignment.name, assignment.value);
}

int runSetParam(int argc, char** argv) {
  const char* command = kSetParam.name;
  bool persistent = false;  // all changes are
  auto [exitStatus, words] = readCommandLine(kSetParam, argc, argv, {{"", 'P', persistent}});
  if (exitStatus) return *exitStatus;
  std::vector<ParameterValue> assignments;
  for (auto& word : takeNames(words))
    if (!parseAssignment(word, assignments.emplace_back()))
      return usageError(command, "'" + word +
                                     "' is not NAME=NUMBER, NAME=default, a duration such as "
                                     "evict-after=1m30s or a rate in whole MiB/s such as "
                                     "scrub-rate=50M ('tfs get_param' lists the names; a path "
                                     "must contain a slash)");
  if (assignments.empty()) return usageError(command, "NAME=VALUE must be specified");
  return forEachSource(command, words, [&](const Mount& mount) {
    for (auto& assignment : assignments) {
      if (int code = reportError(kSetParam, assign(mount, assignment))) return code;
      if (assignment.name == kAutoRebalance.name && assignment.value.value_or(0) != 0)
        warnIfNoManager(command, mount, "no rebalance starts");
    }
    return 0;
  });
}

}  // namespace

const Command kGetParam = {"get_param", "show cluster-wide parameters",
                           R"(Usage: tfs get_param [--json] [NAME]... [PATH|SOURCE]
Prints the named cluster-wide parameters, or all of them, as NAME=VALUE. A parameter that has not
been set shows its default value; evict-after, heat and qos-threshold-rr show the word 'default'.
'tfs set_param --help' describes the parameters.

      --json             print JSON

Example:
  tfs get_param evict-after
)",
                           runGetParam};

const Command kSetParam = {"set_param", "set cluster-wide parameters",
                           R"(Usage: tfs set_param NAME=VALUE... [PATH|SOURCE]
Sets cluster-wide parameters. Changes are persistent and take effect immediately. NAME=default
restores the default. Requires root, or an admin key if the file system has keys.

  evict-after=SECONDS    time without contact after which the MDS evicts a client, 1 to 86400
                         (default: the --evict-after option of each trainfs-mds)
  qos-threshold-rr=N     place new files round-robin while the free space of the OSTs differs by
                         at most N percent; above that, prefer OSTs with more free space
                         (default: 17; 100 means always round-robin)

Replication (feature level 3):
  copies=N               copies of new files whose layout and pool name none, 1 to 3 (default: 1;
                         a new file system starts with 3, limited by its storage nodes)
  copies-in-two-racks=1  put the third copy in the rack of the second (default: 0, a third rack)
  copies-share-nodes=1   allow copies on different OSTs of the same node (default: 0)
  chains-per-ost=N       chains that each OST heads, 1 to 64 (default: 8)
  rebuild-after=TIME     rebuild the copies of an OST that is down for this long (default: 10m)
  rebuild-rate=RATE      limit of the rebuild traffic, per OST and second (default: 200M)
  scrub-interval=TIME    verify every object this often; 0 means only on request (default: 30d)
  scrub-rate=RATE        limit of the scrubber's reads, per OST and second (default: 50M)

Rebalancing, draining and tiers (feature level 5):
  auto-rebalance=on|off  let trainfs-manager rebalance whenever it is needed (default: off)
  rebalance-threshold=N  how far an OST's fill may be from its pool's mean, in percentage points
                         (default: 10)
  move-rate=RATE         limit of the data that trainfs-manager moves, per second
                         (default: 100M for each OST; a value that is set counts for all together)
  heat=on|off            let clients report which files they read (default: on if a pool has a tier
                         or a bucket is linked)
  heat-hour-ms=N         milliseconds that count as an hour for heat, for tests (default: 3600000)

Erasure coding (feature level 18):
  parity-after=TIME      encode a file that has a parity setting once it has not been modified for
                         this long (default: 1h)

Access without a key (feature level 6):
  reserved-port=on|off   accept a mount that has no key only from a port below 1024, which only
                         root can use (default: on)

Mounts (feature level 11):
  write-behind=on|off    let writes and directory operations return before the servers reply; a
                         node's crash or an eviction can lose what was never synced (default: off)
  queued-renames=on|off  with write-behind, the same for renames and hard links of files
                         (default: off; feature level 16)

Linked buckets (feature level 15):
  bucket-prefetch=on|off download files that jobs are likely to read next (default: on)

The trash (feature level 17):
  trash=TIME|off         keep what was removed for this long, at most 365d; off purges all that
                         is in the trash (default: off)
  trash-min-age=TIME     keep only files that have existed this long, at most 1d (default: 1m)

  -P                     accepted for compatibility; all changes are persistent

Examples:
  tfs set_param evict-after=10m          during network maintenance
  tfs set_param evict-after=default
  tfs set_param copies=2 rebuild-rate=1G
)",
                           runSetParam};

}  // namespace trainfs::tfs
