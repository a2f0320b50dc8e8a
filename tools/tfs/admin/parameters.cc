// tfs set_param, tfs get_param: what holds for the whole cluster.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "tfs/access/config_client.h"
#include "tfs/access/file_systems.h"
#include "tfs/cli/command.h"
#include "tfs/cli/json_text.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kDefault = "default";

constexpr option kLongOptions[] = {{"json", no_argument, nullptr, kLongJson},
                                   {"help", no_argument, nullptr, kLongHelp},
                                   {nullptr, 0, nullptr, 0}};

bool isPlace(const std::string& word) {
  return word.find('/') != word.npos;
}

// Parameters come first; what has a slash says which file system.
std::vector<std::string> takeNames(std::vector<std::string>& words) {
  auto places = std::ranges::find_if(words, isPlace);
  std::vector<std::string> names(words.begin(), places);
  words.erase(words.begin(), places);
  return names;
}

// ---- get_param ----

nlohmann::json valueJson(const ClusterConfig& config, const ParameterKind& kind) {
  auto set = std::ranges::find(config.parameters, kind.name, &Parameter::name);
  return set == config.parameters.end() ? nlohmann::json() : nlohmann::json(set->value);
}

int get(int argc, char** argv) {
  const char* command = kGetParam.name;
  bool json = false;
  OptionReader reader(argc, argv, ":h", kLongOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(command, reader.complaint(option));
    if (option != kLongJson) return std::fputs(kGetParam.help, stdout), 0;
    json = true;
  }
  std::vector<std::string> words(argv + reader.firstPositional(), argv + argc);
  auto names = takeNames(words);
  for (auto& name : names)
    if (std::ranges::none_of(kParameterKinds, [&](auto& kind) { return name == kind.name; }))
      return failure(command, "unknown parameter '" + name + "'", ENOENT);
  nlohmann::json all = nlohmann::json::array();
  int result = forEachSource(command, words, [&](const Mount& mount) {
    auto status = askCluster(mount);
    if (!status.error.empty()) return unreachable(command, mount, status);
    for (auto& kind : kParameterKinds) {
      if (!names.empty() && std::ranges::find(names, kind.name) == names.end()) continue;
      auto value = valueJson(status.config, kind);
      if (json)
        all.push_back({{"fsname", status.fsname}, {"name", kind.name}, {"value", value}});
      else
        std::printf("%s=%s\n", kind.name, value.is_null() ? kDefault : value.dump().c_str());
    }
    return 0;
  });
  if (json) std::printf("%s\n", jsonBlock(all).c_str());
  return result;
}

// ---- set_param ----

struct Assignment {
  std::string name;
  std::optional<uint64_t> value;
};

// Returns whether the word is one.
bool parseAssignment(const std::string& word, Assignment& assignment) {
  auto equals = word.find('=');
  if (equals == word.npos) return false;
  assignment.name = word.substr(0, equals);
  auto value = word.substr(equals + 1);
  if (lowerCase(value) == kDefault) return true;
  if (assignment.name == kQosThreshold.name && value.ends_with('%')) value.pop_back();
  auto unit = assignment.name == kEvictAfter.name ? ValueUnit::kSeconds : ValueUnit::kNone;
  assignment.value = parseQuantity(value, unit);
  return assignment.value.has_value();
}

int set(int argc, char** argv) {
  const char* command = kSetParam.name;
  OptionReader reader(argc, argv, ":hP", kLongOptions + 1);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(command, reader.complaint(option));
    if (option != 'P') return std::fputs(kSetParam.help, stdout), 0;
  }
  std::vector<std::string> words(argv + reader.firstPositional(), argv + argc);
  std::vector<Assignment> assignments;
  for (auto& word : takeNames(words))
    if (!parseAssignment(word, assignments.emplace_back()))
      return usageError(command, "'" + word +
                                     "' is not NAME=NUMBER, NAME=default or a duration such as "
                                     "evict-after=1m30s ('tfs get_param' lists the names; a path "
                                     "must contain a slash)");
  if (assignments.empty()) return usageError(command, "NAME=VALUE must be specified");
  return forEachSource(command, words, [&](const Mount& mount) {
    for (auto& [name, value] : assignments)
      if (auto answer = setParameter(mount, name, value); answer.code != 0)
        return failure(command, answer.message, answer.code);
    return 0;
  });
}

}  // namespace

const Command kGetParam = {"get_param", "show cluster-wide parameters",
                           R"(Usage: tfs get_param [--json] [NAME]... [PATH|SOURCE]
Prints the named cluster-wide parameters, or all of them, as NAME=VALUE or NAME=default.

  evict-after            seconds without contact after which the MDS evicts a client
  qos-threshold-rr       difference in OST free space, in percent, up to which new files are
                         placed round-robin

      --json             print JSON

Example:
  tfs get_param evict-after
)",
                           get};

const Command kSetParam = {"set_param", "set cluster-wide parameters",
                           R"(Usage: tfs set_param NAME=VALUE... [PATH|SOURCE]
Sets cluster-wide parameters. Changes are persistent and take effect immediately. NAME=default
restores the default. Requires root.

  evict-after=SECONDS    time without contact after which the MDS evicts a client, 1 to 86400
                         (default: the --evict-after option of each trainfs-mds)
  qos-threshold-rr=N     place new files round-robin while the free space of the OSTs differs by
                         at most N percent; above that, prefer OSTs with more free space
                         (default: 17; 100 means always round-robin)

  -P                     accepted for compatibility; all changes are persistent

Examples:
  tfs set_param evict-after=10m          during network maintenance
  tfs set_param evict-after=default
)",
                           set};

}  // namespace trainfs::tfs
