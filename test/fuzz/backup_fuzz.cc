// What backups and recovery parse: the policy, manifests, dumps, the names of status parameters,
// and an OST's rows. Nothing crashes, and no path or key of a manifest leaves the source or the
// bucket's prefix.
#include <sstream>
#include <stdexcept>

#include "backup/plan/expiry.h"
#include "backup/plan/restore_errors.h"
#include "backup/plan/restore_plan.h"
#include "backup_formats/class_state.h"
#include "backup_formats/manifest.h"
#include "backup_formats/policy.h"
#include "backup_formats/quota_text.h"
#include "backup_formats/snapshot_schedules.h"
#include "backup_formats/status.h"
#include "backup_formats/store_dump.h"
#include "oss/control/known_rows.h"
#include "target.h"

using namespace trainfs;
using namespace trainfs::backup;

std::vector<std::string> fuzz::seeds() {
  std::ostringstream manifest;
  writeManifestHeader(manifest, {});
  writeManifestEntry(manifest, {.path = "a/b", .layout = "generation=1"});
  std::ostringstream withOrigins;
  writeManifestHeader(withOrigins, {});
  writeManifestEntry(withOrigins, {.kind = ManifestEntry::Kind::kReleased,
                                   .path = "a/b",
                                   .sizeBytes = 1,
                                   .origin = {"corpus", "k/l", "v", "e", true}});
  markManifestWithOrigins(withOrigins);
  const ChainRow row{.id = replicatedChain(2, 0), .epoch = 1, .members = {{.ost = 0}, {.ost = 1}}};
  const std::string policy =
      "source = '/m'\nexclude = ['**/a/**']\n[destination.d]\nurl = 'http://h/b'\nrate = '1M'\n"
      "[class.c]\npatterns = './x/*'\nevery = '1h'\nkeep = 'daily'\nto = ['d']\n";
  return {manifest.str(),
          withOrigins.str(),
          "trainfs-class=c,trainfs-time=5,trainfs-bucket=2:30:1:corpus",
          "backup.critical.nas.good",
          "snapshot.42.rule",
          "ignoring error for /data/a: b\nFatal: There were 1 errors\n",
          "trainfs-chain-class=c,trainfs-chain-time=5,trainfs-fs=f,trainfs-previous=a",
          formatSavedQuotas({SavedQuotaKind{1, 2, {{3, 4, 5, 6, 7}}}}),
          encodeDumpHeader({"fs", 0, {}}) + encodeDumpBlock({{"k", "v"}}) + encodeDumpEnd(1),
          oss::encodeKnownRows({{row.id, encodeChainRow(row)}}),
          encodeClassState({.cursors = {{"h", 1, 2}}, .linked = {{"a", LinkRole::kTarget}}}),
          policy};
}

namespace {

// Each line has the tags of one snapshot, separated by commas.
void planExpiryOfTags(const std::string& text) {
  std::vector<ResticSnapshot> snapshots;
  std::istringstream lines(text);
  for (std::string line; snapshots.size() < 26 && std::getline(lines, line);) {
    snapshots.push_back({.id = std::string(1, static_cast<char>('a' + snapshots.size()))});
    std::istringstream tags(line);
    for (std::string tag; std::getline(tags, tag, ',');) snapshots.back().tags.push_back(tag);
  }
  const auto plan = planExpiry(backupsAmong(snapshots), {{.name = "c", .everySeconds = 9}},
                               {.fileSystem = "f", .now = 100});
  for (const auto& id : plan.expired)
    fuzz::require(!plan.held.contains(id) && !plan.foreign.contains(id));
}

}  // namespace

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
  planExpiryOfTags(text);
  oss::decodeKnownRows(text);
  parseSavedQuotas(text);
  parseRestoreErrors(text);
  if (const auto state = decodeClassState(text))
    fuzz::require(decodeClassState(encodeClassState(*state)) == state);
  std::istringstream in(text);
  try {
    if (text.starts_with('T')) {
      if (findDump(in, 1)) readDumpBlocks(in, [](const DumpRecords& /*records*/) {});
    } else {
      readManifest(in, [](const ManifestEntry& entry) {
        fuzz::require(!entry.path.starts_with('/') && !entry.path.starts_with("../"));
        if (entry.kind != ManifestEntry::Kind::kReleased) return;
        const auto& key = entry.origin.key;
        fuzz::require(entry.sizeBytes != 0 && !entry.origin.etag.empty() && !key.empty() &&
                      ("/" + key + "/").find("/../") == std::string::npos);
      });
      StoredEntries stored;
      for (const uint32_t chain : {0, 0, 1}) {
        std::istringstream again(text);
        stored.add(chain, 1, again, nullptr);
      }
      const MergedTree tree(stored);
      includeRules(stored, 2, planRestore(tree, {"a"}, "/m").isNeeded);
    }
  } catch (const std::runtime_error&) {
    return 0;  // it is malformed
  }
  return 0;
}
