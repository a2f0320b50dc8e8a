#include "tfs/move/migrate_options.h"

#include <utility>

#include "protocol/move_control.h"
#include "striping/layout.h"
#include "tfs/layout/setstripe_options.h"
#include "trainfs/base/values.h"
#include "tree/mount_job.h"

namespace trainfs::tfs {
namespace {

std::string takePlace(const char* name, const std::string& value, std::string& place) {
  if (value.empty()) return std::string("option '") + name + "' needs a name";
  if (!place.empty() || value.find(',') != std::string::npos)
    return std::string("option '") + name + "' takes only one name";
  place = value;
  return {};
}

OptionTable migrateOptions(MigrateRequest& request) {
  LayoutChange& change = request.migration.change;
  const auto takeList = [&](const char* file) {
    request.listFrom = file;
    return request.listFrom.empty() ? "option '--files-from' needs a file" : "";
  };
  const auto onlyForMdts =
      refusal("options -d and --mdt-count apply to directory entries; name an MDT with -m");
  OptionTable table = {
      {"force", 0, request.migration.force},
      {"to-node", 0, [&](const char* name) { return takePlace("--to-node", name, change.node); }},
      {"to-rack", 0, [&](const char* name) { return takePlace("--to-rack", name, change.rack); }},
      {"null", '0', request.listHasNuls},
      {"files-from", 0, takeList},
      {"non-direct", 'D', [] {}},  // lfs avoids O_DIRECT with it; here no data passes through tfs
      {"directory", 'd', onlyForMdts, no_argument},
      {"mdt-count", 0, onlyForMdts},
      {"mode", 0, refusal("option --mode does not apply: a migrated file keeps its permissions")}};
  std::ranges::move(moveOptions(request.migration), std::back_inserter(table));
  return table;
}

LayoutChange::Scope scopeOf(const SetstripeRequest& request) {
  using enum LayoutChange::Scope;
  if (!request.copyFrom.empty() || !request.yamlFrom.empty()) return kWhole;
  if (request.has("component-end")) return kComponents;
  return request.has("stripe-count") || request.has("ost") ? kPlain : kFields;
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
  return hasOption(argc, argv, "mdt-index", 'm', "c:S:s:i:o:p:E:L:N::C:z:y:I:W:j:");
}

MigrateRequest parseMigrate(int argc, char** argv) {
  MigrateRequest request;
  Migration& migration = request.migration;
  auto parsed = parseLayoutOptions(argc, argv, migrateOptions(request));
  request.error = std::move(parsed.error);
  request.help = parsed.help;
  request.copyFrom = parsed.copyFrom;
  request.yamlFrom = parsed.yamlFrom;
  if (request.listHasNuls && request.listFrom.empty()) request.listFrom = "-";
  LayoutChange& change = migration.change;
  change.scope = scopeOf(parsed);
  change.hasStripeSize = parsed.has("stripe-size");
  change.hasPool = parsed.has("pool");
  change.parity = parsed.parity;
  change.layout = std::move(parsed.layout);
  // "-c 0", "-S 0" and "-p none" ask for defaults, so they leave the parser without a layout.
  if (change.layout.components.empty() &&
      (change.scope == LayoutChange::Scope::kPlain || change.hasStripeSize || change.hasPool))
    change.layout.components.push_back({.stripeBytes = striping::kDefaultStripeBytes});
  migration.paths = std::move(parsed.paths);
  migration.force =
      migration.force || (change.isEmpty() && change.scope != LayoutChange::Scope::kWhole);
  if (!request.hasStopped()) request.error = checkPathSources(request);
  if (request.error.empty() && !change.node.empty() && !change.rack.empty())
    request.error = "options --to-node and --to-rack are mutually exclusive";
  if (request.error.empty() && change.parity && *change.parity && !change.isOnlyOfPool())
    request.error = "of the layout options, only -p can be combined with a code for --parity";
  return request;
}

CommandOption bandwidthOption(uint64_t& bytesPerSecond) {
  const auto takeRate = [&](const std::string& value) {
    const auto rate = parseBandwidth(value);
    bytesPerSecond = rate.value_or(0);
    return rate ? "" : bandwidthError(value);
  };
  return {"bandwidth-limit", 'W', takeRate};
}

OptionTable moveOptions(Migration& migration) {
  const auto takeJobs = [&](const std::string& value) -> std::string {
    const auto count = parseUnsigned(value);
    if (!count || *count == 0 || *count > client::kMoveJobsPerUserMax)
      return "invalid number of jobs '" + value + "': it must be from 1 to " +
             std::to_string(client::kMoveJobsPerUserMax);
    migration.filesAtOnce = static_cast<uint32_t>(*count);
    return {};
  };
  return {{"block", 'b', migration.block},
          {"non-block", 'n', [&] { migration.block = false; }},
          bandwidthOption(migration.bytesPerSecond),
          {"jobs", 'j', takeJobs},
          {"verbose", 'v', migration.verbose},
          {"quiet", 'q', migration.quiet},
          {"dry-run", 0, migration.dryRun},
          {"json", 0, migration.json}};
}

}  // namespace trainfs::tfs
