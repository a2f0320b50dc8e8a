#include "pack/pack_job.h"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/file.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>

#include "admin/output/plain_text.h"
#include "pack/binary_index.h"
#include "pack/released_files.h"
#include "pack/row_reader.h"
#include "pack/row_shards.h"
#include "pack/shard_reader.h"
#include "pack/shard_writer.h"
#include "pack/spread.h"
#include "tree/directory_reader.h"

namespace trainfs::tfs::pack {
namespace {

namespace fs = std::filesystem;

constexpr size_t kNoticesShown = 5;

// Prints the first notices, and adds all to the report.
void announce(const std::vector<Notice>& notices, const char* kind, const char* consequence,
              const Workers& workers, std::string& report) {
  for (size_t i = 0; i < notices.size(); ++i) {
    const std::string line =
        fmt::format("{}: {}: {}", kind, printable(notices[i].name), printable(notices[i].reason));
    report += line + "\n";
    if (i < kNoticesShown) workers.warn(line);
  }
  if (!notices.empty())
    workers.warn(fmt::format("{}: {} in all; {}", kind, notices.size(), consequence));
}

std::string announceAll(const PackJob& job, const SourceTree& tree, const Plan& plan,
                        const Workers& workers) {
  std::string report;
  const char* fate = job.plan.keepsIncomplete ? "they are packed, and listed in report.txt"
                                              : "they go to extra-*.tar; see report.txt";
  announce(plan.incomplete, "incomplete", job.failsIfIncomplete ? "nothing is packed" : fate,
           workers, report);
  if (job.failsIfIncomplete && !plan.incomplete.empty())
    throw Failure(ENODATA, "some samples are incomplete; see --parts and --incomplete");
  announce(plan.extras, "not a sample", "they go to extra-*.tar; see report.txt", workers, report);
  announce(tree.skipped, "skipped", "see report.txt", workers, report);
  return report;
}

void announceWarnings(const PackJob& job, const std::vector<SourceWarning>& warnings,
                      const Workers& workers, PackTotals& totals) {
  for (const SourceWarning& warning : warnings) workers.warn(warning.message);
  if (job.isStrict && !warnings.empty()) throw StrictRefusal(warnings);
  totals.warnings.insert(totals.warnings.end(), warnings.begin(), warnings.end());
}

std::vector<std::string> namesIn(const std::string& directory) {
  std::vector<std::string> names;
  DirectoryReader reader(AT_FDCWD, (directory + "/").c_str());
  while (const dirent* entry = reader.next()) names.emplace_back(entry->d_name);
  if (reader.error() != 0) failOn(directory, reader.error());
  return names;
}

// Refuses a directory with other data. True: it has a finished dataset.
bool checkTarget(const std::string& target) {
  if (access(target.c_str(), F_OK) != 0) return false;
  const auto names = namesIn(target);
  if (std::ranges::count(names, kManifestName) != 0) return true;
  if (!names.empty() && std::ranges::count(names, kUnfinishedName) == 0)
    throw Failure(ENOTEMPTY, target + ": it is not empty; pack into a new directory");
  return false;
}

File lockTarget(const std::string& target) {
  makeDirectories(target);
  File marker(target + "/" + kUnfinishedName, O_WRONLY | O_CREAT);
  // A mount without locks has no protection from a second command.
  if (flock(marker.descriptor(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
    throw Failure(EBUSY, target + ": another tfs pack is writing it");
  if (checkTarget(target)) {
    unlink(marker.path().c_str());
    throw Failure(EBUSY, target + ": another tfs pack has just finished it");
  }
  return marker;
}

// Returns the shards that an earlier run has not finished.
std::vector<const PlannedShard*> unfinishedShards(const PackJob& job, const Plan& plan,
                                                  Workers& workers, PackTotals& totals) {
  std::vector<uint64_t> storedBytes(plan.shards.size());
  workers.run("looking for finished shards", plan.shards.size(), 0, [&](size_t number) {
    try {
      storedBytes[number] = ShardReader(job.target, plan.shards[number].listed).storedBytes();
    } catch (const Failure&) {
      storedBytes[number] = 0;
    }
  });
  std::vector<const PlannedShard*> unfinished;
  for (size_t number = 0; number < plan.shards.size(); ++number) {
    if (storedBytes[number] == 0) unfinished.push_back(&plan.shards[number]);
    totals.storedBytes += storedBytes[number];
    totals.resumedShards += storedBytes[number] != 0 && !plan.shards[number].isExtra ? 1 : 0;
  }
  return unfinished;
}

// Removes what earlier runs have left, except for the shards that are still valid.
void removeLeftovers(const std::string& target, const Plan& plan,
                     const std::vector<const PlannedShard*>& unfinished) {
  std::set<std::string> valid;
  for (const PlannedShard& shard : plan.shards) {
    if (std::ranges::binary_search(unfinished, &shard)) continue;
    valid.insert(shard.listed.index);
    valid.insert(binaryIndexName(shard.listed));
    valid.insert(shard.listed.tars.begin(), shard.listed.tars.end());
  }
  for (const std::string& name : namesIn(target)) {
    const bool isOfShard =
        (name.starts_with("shard-") || name.starts_with("extra-")) &&
        (name.ends_with(".tar") || name.ends_with(".idx") || name.ends_with(kBinaryIndexSuffix));
    const bool isOurs = isOfShard || name.starts_with(kPartialPrefix) || name == kReportName ||
                        name == kClassesName;
    const std::string path = fs::path(target) / name;
    if (isOurs && !valid.contains(name) && unlink(path.c_str()) != 0) failOn(path);
  }
}

void writeShards(const PackJob& job, const std::vector<const PlannedShard*>& shards,
                 Workers& workers, PackTotals& totals) {
  std::map<std::pair<bool, size_t>, std::vector<std::string>> namesByKind;
  uint64_t sourceBytes = 0;
  for (const PlannedShard* shard : shards) {
    sourceBytes += shard->sourceBytes;
    for (size_t tar = 0; tar < shard->tars.size(); ++tar)
      namesByKind[{shard->isExtra, tar}].push_back(shard->tars[tar].partialName);
  }
  for (const auto& [kind, names] : namesByKind) createSpreadFiles(job.target, names);
  std::atomic<uint64_t> storedBytes{0};
  workers.run("packing shards", shards.size(), sourceBytes, [&](size_t number) {
    storedBytes += writeShard(job.source, job.target, *shards[number], job.plan.codec, workers);
  });
  totals.storedBytes += storedBytes;
}

[[noreturn]] void failAsOtherDataset(const std::string& target) {
  throw Failure(EEXIST, target +
                            ": it was packed from other files or with other options; pack into a "
                            "new directory");
}

[[noreturn]] void failAsDamagedDataset(const std::string& target) {
  throw Failure(EBADMSG, target + ": some shards are missing or corrupt; see --verify");
}

void checkShardsWritten(const Workers& workers) {
  if (workers.code() != 0)
    throw Failure(workers.code(), "some shards have failed; run the command again to continue");
}

void packFiles(const PackJob& job, SourceTree& tree, bool isFinished, Workers& workers,
               PackTotals& totals) {
  const auto classes = applyNaming(tree.files, job.options, job.plan);
  const Plan plan =
      makePlan(tree.files, job.plan, estimateSizes(job.source, tree.files, job.plan.codec));
  const Manifest manifest = plan.manifest();
  if (isFinished && readManifest(job.target) != manifest) failAsOtherDataset(job.target);
  const std::string report = announceAll(job, tree, plan, workers);
  if (plan.samples == 0)
    throw Failure(ENODATA, "there is no complete sample, so nothing is packed; see --parts");
  if (job.warnsIfIncomplete && !plan.incomplete.empty())
    announceWarnings(job, {incompleteWarning(plan.incomplete)}, workers, totals);
  warnOfMixedCompression(plan, job.plan.codec, workers);
  totals.samples = plan.samples;
  totals.shards = manifest.shards.size();
  totals.incomplete = plan.incomplete.size();
  totals.extras = plan.extras.size();
  totals.classes = classes.size();
  const auto marker = isFinished ? std::nullopt : std::optional(lockTarget(job.target));
  const auto unfinished = unfinishedShards(job, plan, workers, totals);
  if (isFinished && !unfinished.empty()) failAsDamagedDataset(job.target);
  if (isFinished) return;
  removeLeftovers(job.target, plan, unfinished);
  if (!report.empty()) publishFile(job.target, kReportName, report);
  std::string classList;
  for (const std::string& name : classes) classList += printable(name) + "\n";
  if (!classList.empty()) publishFile(job.target, kClassesName, classList);
  writeShards(job, unfinished, workers, totals);
  checkShardsWritten(workers);
  publishFile(job.target, kManifestName, encodeManifest(manifest));
}

// Only the extra files have a plan. The shards of the rows are known when they are written.
void packRows(const PackJob& job, SourceTree& tree, bool isFinished, Workers& workers,
              PackTotals& totals) {
  applyNaming(tree.files, job.options, job.plan);
  std::vector<SourceFile> corpus, others;
  for (SourceFile& file : tree.files)
    (file.extraReason == nullptr ? corpus : others).push_back(std::move(file));
  if (corpus.empty())
    throw Failure(ENODATA,
                  "the source has no .jsonl, .jsonl.gz, .jsonl.zst, .json.gz or .json.zst file; "
                  "see --suffix");
  const Plan extras = makePlan(others, job.plan, &SourceFile::sizeBytes);
  const std::string report = announceAll(job, tree, extras, workers);
  const auto marker = isFinished ? std::nullopt : std::optional(lockTarget(job.target));
  const auto unfinished = unfinishedShards(job, extras, workers, totals);
  RowShards rows(job, corpus, workers);
  rows.findFinished();
  totals.resumedShards = rows.shards().size();
  if (!isFinished) {
    Plan kept;
    for (const ListedShard& listed : rows.shards()) kept.shards.push_back({.listed = listed});
    for (const PlannedShard& shard : extras.shards)
      if (!std::ranges::binary_search(unfinished, &shard)) kept.shards.push_back(shard);
    removeLeftovers(job.target, kept, {});
    if (!report.empty()) publishFile(job.target, kReportName, report);
    rows.writeRest();
    writeShards(job, unfinished, workers, totals);
    checkShardsWritten(workers);
  }
  const Manifest manifest{rows.shards(), extras.manifest().extras};
  if (isFinished && (readManifest(job.target) != manifest || rows.hasRowsLeft()))
    throw Failure(EEXIST, job.target +
                              ": it was packed from other files or with other options, or a shard "
                              "is corrupt; see --verify, or pack into a new directory");
  if (isFinished && !unfinished.empty()) failAsDamagedDataset(job.target);
  if (manifest.shards.empty()) throw Failure(ENODATA, "the JSONL files have no rows");
  if (!isFinished) publishFile(job.target, kManifestName, encodeManifest(manifest));
  for (const ListedShard& shard : manifest.shards) totals.samples += shard.samples;
  totals.shards = manifest.shards.size();
  totals.extras = others.size();
  totals.storedBytes += rows.storedBytes();
}

}  // namespace

PackTotals packDataset(const PackJob& job, Workers& workers) {
  const bool isFinished = checkTarget(job.target);
  SourceTree tree = listSource(job, workers);
  if (workers.code() != 0)
    throw Failure(workers.code(), "cannot list all files; nothing is packed");
  PackTotals totals{.files = tree.files.size(), .skipped = tree.skipped.size()};
  for (const SourceFile& file : tree.files) totals.sourceBytes += file.sizeBytes;
  const auto probe = [&](const SourceFile& file) { return beginsWithRows(job.source, file); };
  announceWarnings(job, findWarnings(tree, job.options, probe), workers, totals);
  if (tree.files.empty()) throw Failure(ENOENT, job.source + ": it has no files");
  if (!isFinished) announceDownload(job.source, tree.files, workers);
  (job.options.takesRows == true ? packRows : packFiles)(job, tree, isFinished, workers, totals);
  unlink((job.target + "/" + kUnfinishedName).c_str());
  return totals;
}

}  // namespace trainfs::tfs::pack
