// What backups and recovery parse: the policy, manifests, dumps, the names of status parameters,
// and an OST's rows. Nothing crashes, and no path of a manifest leaves the source.
#include <sstream>
#include <stdexcept>

#include "backup/manifest.h"
#include "backup/policy.h"
#include "backup/snapshot_schedules.h"
#include "backup/status.h"
#include "backup/store_dump.h"
#include "oss/control/known_rows.h"
#include "target.h"

using namespace trainfs;
using namespace trainfs::backup;

std::vector<std::string> fuzz::seeds() {
  std::ostringstream manifest;
  writeManifestHeader(manifest);
  writeManifestEntry(manifest, {.path = "a/b", .layout = "generation=1"});
  const ChainRow row{.id = replicatedChain(2, 0), .epoch = 1, .members = {{.ost = 0}, {.ost = 1}}};
  const std::string policy =
      "source = '/m'\nexclude = ['**/a/**']\n[destination.d]\nurl = 'http://h/b'\nrate = '1M'\n"
      "[class.c]\npatterns = './x/*'\nevery = '1h'\nkeep = 'daily'\nto = ['d']\n";
  return {manifest.str(),
          "backup.critical.nas.good",
          "snapshot.42.rule",
          encodeDumpHeader({"fs", 0, {}}) + encodeDumpBlock({{"k", "v"}}) + encodeDumpEnd(1),
          oss::encodeKnownRows({{row.id, encodeChainRow(row)}}),
          policy};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(fuzz::text(data, size));
  if (const auto [policy, error] = parsePolicy(text); error.empty()) {
    fuzz::require(policy.source.starts_with('/') && policy.classes.size() <= kClassesMax);
    policy.classOf("a/b/c.pt");
  }
  statusIn({.parameters = {{text, 1}}});
  ClusterConfig config;
  const bool isStored = changeScheduleParameter(config, text, encodeScheduleRule(1, 1), 1).empty();
  fuzz::require(schedulesIn(config).size() == (isStored ? 1U : 0U));
  oss::decodeKnownRows(text);
  std::istringstream in(text);
  try {
    if (text.starts_with('T')) {
      readDumpHeader(in);
      readDumpBlocks(in, [](const DumpRecords& /*records*/) {});
    } else {
      readManifest(in, [](const ManifestEntry& entry) {
        fuzz::require(!entry.path.starts_with('/') && !entry.path.starts_with("../"));
      });
    }
  } catch (const std::runtime_error&) {
    return 0;  // it is malformed
  }
  return 0;
}
