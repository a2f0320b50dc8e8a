// tfs qos: limits on the bytes and metadata operations per second of jobs, users and clients.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <nlohmann/json.hpp>

#include "activity/records.h"
#include "admin/cluster/key_choice.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/table.h"
#include "admin/services/config_client.h"
#include "admin/services/quota_owner.h"
#include "tfs/access/sources.h"
#include "tfs/activity/activity_commands.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

using namespace activity;

struct QosRequest {
  std::optional<Scope> scope;
  std::string pattern;
  std::array<std::optional<uint64_t>, kResources> rates;  // 0: remove the limit
  bool all = false, json = false;

  bool hasRate() const { return rates[kBytes] || rates[kOperations]; }
};

// "500", "2.5k", "1M": these units are powers of ten.
std::optional<uint64_t> parseOperations(const std::string& text) {
  if (const auto number = parseUnsigned(text)) return number;
  if (text.size() < 2 || text.find_first_not_of("0123456789.") != text.size() - 1)
    return std::nullopt;
  const double unit =
      text.back() == 'k' || text.back() == 'K' ? 1e3 : (text.back() == 'M' ? 1e6 : 0);
  char* end = nullptr;
  const double number = std::strtod(text.c_str(), &end) * unit;
  if (end != &text.back() || number < 1 || number > 1e18) return std::nullopt;
  return std::llround(number);
}

std::string takeRate(Resource resource, std::string text, QosRequest& request) {
  const std::string typed = printable(text);
  if (text.ends_with("/s")) text.resize(text.size() - 2);
  const std::string word = lowerCase(text);
  auto& rate = request.rates[resource];
  if (word == "none" || word == "unlimited" || word == "off") {
    rate = 0;
    return {};
  }
  // "100Mb" could mean bits.
  const bool mayBeBits = text.size() > 1 && text.ends_with('b') &&
                         std::string_view("KMGT").find(text[text.size() - 2]) != std::string::npos;
  rate = resource == kOperations ? parseOperations(text)
                                 : (mayBeBits ? std::nullopt : parseSize(text));
  if (rate && (*rate == 0 || (*rate >= kRatesMin[resource] && *rate <= kRatesMax[resource])))
    return {};
  if (resource == kOperations)
    return "invalid rate '" + typed +
           "' for --ops; expected 1 to 1000M, such as 500 or 10k, or none";
  return "invalid rate '" + typed +
         "' for --bytes; expected 64K to 1P bytes (not bits) per second, such as 500M, or none";
}

std::string takeSubject(Scope scope, const std::string& text, QosRequest& request) {
  if (request.scope) return "give only one of --job, --user and --client";
  request.scope = scope;
  request.pattern = text;
  if (scope == Scope::kJob && text.size() > kJobNameBytesMax)
    return fmt::format("the name of a job has at most {} bytes", kJobNameBytesMax);
  if (scope == Scope::kClient && text.find(":/") != std::string::npos)
    return "--client takes the name of a node, without a mount point: see NODE in `tfs top --by "
           "client`";
  if (scope == Scope::kUser && text != "*") {
    const auto uid = parseOwnerId(QuotaKind::kUser, text);
    if (!uid) return "unknown user '" + printable(text) + "'; give a name, a uid or '*'";
    request.pattern = std::to_string(*uid);
  }
  return checkLimitParameter({}, limitParameter(scope, kOperations, request.pattern), 1);
}

OptionTable qosOptions(QosRequest& request) {
  const auto subject = [&request](Scope scope) {
    return [&request, scope](const char* value) { return takeSubject(scope, value, request); };
  };
  const auto rate = [&request](Resource resource) {
    return [&request, resource](const char* value) { return takeRate(resource, value, request); };
  };
  return {{"job", 'j', subject(Scope::kJob)},
          {"user", 'u', subject(Scope::kUser)},
          {"client", 'c', subject(Scope::kClient)},
          {"bytes bandwidth", 'b', rate(kBytes)},
          {"ops", 'o', rate(kOperations)},
          {"all", 'a', request.all},
          {"json", 0, request.json}};
}

std::string subjectOf(const LimitRule& rule) {
  const auto uid = rule.scope == Scope::kUser ? parseUnsigned(rule.pattern) : std::nullopt;
  return uid ? ownerName({QuotaKind::kUser, static_cast<uint32_t>(*uid)}) : rule.pattern;
}

void printRules(const std::vector<LimitRule>& rules, bool json) {
  auto all = nlohmann::json::array();
  std::vector<TableRow> cells = {{"SCOPE", "NAME", "BYTES", "OPS/S"}};
  for (const auto& rule : rules) {
    const char* scope = kScopeNames.at(static_cast<size_t>(rule.scope));
    const auto [bytes, operations] = rule.rates;
    const auto orNull = [](uint64_t rate) {
      return rate == 0 ? nlohmann::json() : nlohmann::json(rate);
    };
    all.push_back({{"scope", scope},
                   {"name", rule.pattern},
                   {"bytes_per_second", orNull(bytes)},
                   {"operations_per_second", orNull(operations)}});
    cells.push_back({scope, subjectOf(rule),
                     bytes == 0 ? "-" : formatByteRate(static_cast<double>(bytes)),
                     operations == 0 ? "-" : std::to_string(operations)});
  }
  if (json)
    printJson(all);
  else if (rules.empty())
    std::puts("There are no limits. `tfs qos set` adds one.");
  else
    for (const auto& line : layOutTable(cells, "llrr")) std::puts(line.c_str());
}

int store(const Mount& mount, const LimitRule& rule, Resource resource, uint64_t rate) {
  const auto answer = setParameter(mount, limitParameter(rule.scope, resource, rule.pattern),
                                   rate == 0 ? std::nullopt : std::optional(rate));
  if (answer.code == ENOENT)
    return failure(kQos.name, "the MDS is too old for limits; install the new programs",
                   EOPNOTSUPP);
  return reportError(kQos, answer);
}

int setLimit(const Mount& mount, const QosRequest& request) {
  for (const Resource resource : {kBytes, kOperations})
    if (const auto& rate = request.rates[resource])
      if (const int error = store(mount, {*request.scope, request.pattern}, resource, *rate))
        return error;
  return 0;
}

int act(const std::string& verb, const Mount& mount, const QosRequest& request) {
  if (verb == "set") return setLimit(mount, request);
  const auto status = askCluster(mount, kStatusSummary);
  if (!status.error.empty()) return reportError(kQos, noReply(status.error));
  auto rules = limitRules(status.config);
  std::erase_if(rules, [&](const LimitRule& rule) {
    return request.scope && (rule.scope != *request.scope || rule.pattern != request.pattern);
  });
  if (verb == "list") return printRules(rules, request.json), 0;
  if (rules.empty() && !request.all)
    return failure(kQos.name, "there is no such limit; `tfs qos list` shows them", ENOENT);
  for (const auto& rule : rules)
    for (const Resource resource : {kBytes, kOperations})
      if (rule.rates[resource] != 0)
        if (const int error = store(mount, rule, resource, 0)) return error;
  return 0;
}

std::string checkQosRequest(const std::string& verb, const QosRequest& request) {
  if (request.all && (verb != "clear" || request.scope)) return "--all is only for `clear`, alone";
  if (verb != "set" && request.hasRate()) return "--bytes and --ops are only for `set`";
  if (verb != "list" && !request.scope && !request.all)
    return "say whose limit it is: --job, --user or --client";
  if (verb == "set" && !request.hasRate()) return "give --bytes, --ops or both";
  return {};
}

int runQos(int argc, char** argv) {
  QosRequest request;
  auto [exitStatus, words] = readCommandLine(kQos, argc, argv, qosOptions(request));
  if (exitStatus) return *exitStatus;
  std::string verb = "list";
  if (!words.empty() && words[0].find('/') == std::string::npos && words[0] != ".") {
    verb = words[0];
    words.erase(words.begin());
  }
  if (verb == "show" || verb == "ls") verb = "list";
  if (verb == "remove" || verb == "rm" || verb == "delete") verb = "clear";
  if (verb != "set" && verb != "list" && verb != "clear")
    return usageError(kQos.name, "unknown verb '" + verb + "'; expected set, list or clear");
  if (const auto wrong = checkQosRequest(verb, request); !wrong.empty())
    return usageError(kQos.name, wrong);
  return withOneSource(kQos.name, words,
                       [&](const Mount& mount) { return act(verb, mount, request); });
}

constexpr const char* kQosHelp =
    R"(Usage: tfs qos set   SUBJECT [--bytes RATE] [--ops RATE] [PATH|SOURCE]
       tfs qos clear SUBJECT|--all [PATH|SOURCE]
       tfs qos list  [SUBJECT] [--json] [PATH|SOURCE]
Limits the I/O of a job, a user or a client node, so that it cannot starve the others. A limit holds
for all mounts together, takes effect at once and is persistent. Requests wait; they never fail.
Setting and clearing require root, or an admin key if the file system has keys.

SUBJECT is one of:
  -j, --job NAME         a job, as `tfs top` names it
  -u, --user NAME|UID    a user; '*' is every user but root
  -c, --client NODE      all mounts of a node
The names of jobs and nodes may contain * and ?. Each match then gets that limit for itself.

  -b, --bytes, --bandwidth RATE
                         bytes read and written per second: 500M, 2G; none removes this limit
  -o, --ops RATE         metadata operations per second: 500, 10k; none removes this limit
  -a, --all              clear all limits
      --json             print the list as JSON

Examples:
  tfs qos set --job 48213 --bytes 2G
  tfs qos set --job 'find.*' --ops 2000
  tfs qos clear --user alice
)";

}  // namespace

const Command kQos = {"qos", "limit the I/O of a job, user or client", kQosHelp, runQos};

}  // namespace trainfs::tfs
