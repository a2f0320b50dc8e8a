#include "tfs/move/migrate_options.h"

#include <utility>

#include "protocol/move_control.h"
#include "striping/layout.h"
#include "tfs/cli/command.h"
#include "tfs/layout/setstripe_options.h"
#include "trainfs/base/values.h"
#include "tree/mount_job.h"

namespace trainfs::tfs {
namespace {

enum MoveOption : int {
  kLongDryRun = 1000,
  kLongForce,
  kLongToNode,
  kLongToRack,
  kLongMdtOnly,
  kLongFilesFrom,
};

std::string takePlace(const char* name, const std::string& value, std::string& place) {
  if (value.empty()) return std::string("option '") + name + "' needs a name";
  if (!place.empty() || value.find(',') != std::string::npos)
    return std::string("option '") + name + "' takes only one name";
  place = value;
  return {};
}

std::optional<std::string> takeMigrateOption(int option, const std::string& value,
                                             MigrateRequest& request) {
  Migration& migration = request.migration;
  switch (option) {
    case '0':
      request.listHasNuls = true;
      return "";
    case kLongFilesFrom:
      request.listFrom = value;
      return value.empty() ? "option '--files-from' needs a file" : "";
    case kLongForce:
      migration.force = true;
      return "";
    case kLongToNode:
      return takePlace("--to-node", value, migration.change.node);
    case kLongToRack:
      return takePlace("--to-rack", value, migration.change.rack);
    case 'D':  // lfs avoids O_DIRECT with it; here no data passes through tfs
      return "";
    case 'd':
    case kLongMdtOnly:
      return "options -d and --mdt-count apply to directory entries; name an MDT with -m";
    case kLongMode:
      return "option --mode does not apply: a migrated file keeps its permissions";
    default:
      return takeMoveOption(option, value, migration);
  }
}

LayoutChange::Scope scopeOf(const SetstripeRequest& request) {
  using enum LayoutChange::Scope;
  if (!request.copyFrom.empty() || !request.yamlFrom.empty()) return kWhole;
  if (request.given.contains('E')) return kComponents;
  return request.given.contains('c') || request.given.contains('o') ? kPlain : kFields;
}

std::string checkPathSources(const MigrateRequest& request) {
  const bool hasPaths = !request.migration.paths.empty();
  if (request.listFrom.empty()) return hasPaths ? "" : "FILE must be specified";
  if (hasPaths) return "with -0 or --files-from, the command line cannot name files";
  if (request.listFrom == "-" && request.yamlFrom == "-")
    return "the template and the list of files cannot both be on standard input";
  return {};
}

}  // namespace

// The letters that take a value must be known, or the value "1m" would count as -m.
bool namesMdt(int argc, char** argv) {
  constexpr option kMdtIndex[] = {{"mdt-index", required_argument, nullptr, 'm'}, {}};
  std::vector<char*> words(argv, argv + argc);  // getopt reorders them
  words.push_back(nullptr);
  OptionReader reader(argc, words.data(), ":m:c:S:s:i:o:p:E:L:N::C:z:y:I:W:j:", kMdtIndex);
  for (int option = reader.next(); option != -1; option = reader.next())
    if (option == 'm' || (option == ':' && optopt == 'm')) return true;
  return false;
}

MigrateRequest parseMigrate(int argc, char** argv) {
  MigrateRequest request;
  Migration& migration = request.migration;
  FurtherOptions further{std::string(kMoveShortOptions) + "D0", moveLongOptions(),
                         [&request](int option, const std::string& value) {
                           return takeMigrateOption(option, value, request);
                         },
                         true};
  further.longOptions.insert(further.longOptions.end(),
                             {{"force", no_argument, nullptr, kLongForce},
                              {"to-node", required_argument, nullptr, kLongToNode},
                              {"to-rack", required_argument, nullptr, kLongToRack},
                              {"null", no_argument, nullptr, '0'},
                              {"files-from", required_argument, nullptr, kLongFilesFrom},
                              {"non-direct", no_argument, nullptr, 'D'},
                              {"directory", no_argument, nullptr, kLongMdtOnly},
                              {"mdt-count", required_argument, nullptr, kLongMdtOnly}});
  auto parsed = parseSetstripe(argc, argv, further);
  request.error = std::move(parsed.error);
  request.help = parsed.help;
  request.copyFrom = parsed.copyFrom;
  request.yamlFrom = parsed.yamlFrom;
  if (request.listHasNuls && request.listFrom.empty()) request.listFrom = "-";
  LayoutChange& change = migration.change;
  change.scope = scopeOf(parsed);
  change.hasStripeSize = parsed.given.contains('S');
  change.hasPool = parsed.given.contains('p');
  change.layout = std::move(parsed.layout);
  // "-c 0", "-S 0" and "-p none" ask for defaults, so they leave the parser without a layout.
  if (change.layout.components.empty() &&
      (change.scope == LayoutChange::Scope::kPlain || change.hasStripeSize || change.hasPool))
    change.layout.components.push_back({.stripeBytes = striping::kDefaultStripeBytes});
  migration.paths = std::move(parsed.paths);
  migration.force =
      migration.force || (change.isEmpty() && change.scope != LayoutChange::Scope::kWhole);
  if (request.error.empty() && !request.help) request.error = checkPathSources(request);
  if (request.error.empty() && !change.node.empty() && !change.rack.empty())
    request.error = "options --to-node and --to-rack are mutually exclusive";
  return request;
}

std::vector<option> moveLongOptions() {
  return {{"block", no_argument, nullptr, 'b'},
          {"non-block", no_argument, nullptr, 'n'},
          {"bandwidth-limit", required_argument, nullptr, 'W'},
          {"jobs", required_argument, nullptr, 'j'},
          {"verbose", no_argument, nullptr, 'v'},
          {"quiet", no_argument, nullptr, 'q'},
          {"dry-run", no_argument, nullptr, kLongDryRun},
          {"json", no_argument, nullptr, kLongJson}};
}

std::optional<std::string> takeMoveOption(int option, const std::string& value,
                                          Migration& migration) {
  switch (option) {
    case 'b':
    case 'n':
      migration.block = option == 'b';
      return "";
    case 'W': {
      const auto rate = parseBandwidth(value);
      migration.bytesPerSecond = rate.value_or(0);
      return rate ? "" : bandwidthError(value);
    }
    case 'j': {
      const auto count = parseUnsigned(value);
      if (!count || *count == 0 || *count > client::kMoveJobsPerUserMax)
        return "invalid number of jobs '" + value + "': it must be from 1 to " +
               std::to_string(client::kMoveJobsPerUserMax);
      migration.filesAtOnce = static_cast<uint32_t>(*count);
      return "";
    }
    case 'v':
      migration.verbose = true;
      return "";
    case 'q':
      migration.quiet = true;
      return "";
    case kLongDryRun:
      migration.dryRun = true;
      return "";
    case kLongJson:
      migration.json = true;
      return "";
    default:
      return std::nullopt;
  }
}

}  // namespace trainfs::tfs
