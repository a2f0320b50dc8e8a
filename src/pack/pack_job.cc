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
  if (plan.samples == 0)
    throw Failure(ENODATA, "there is no complete sample, so nothing is packed; see --parts");
  if (!plan.dottedKey.empty()) {
    workers.warn("the sample " + printable(plan.dottedKey) +
                 " has several files with one extension, since a key ends at the first "
                 "dot of a name; if they are different samples, rename them");
  }
  return report;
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
    const bool isOurs = isOfShard || name.starts_with(kPartialPrefix) || name == kReportName;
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

}  // namespace

PackTotals packDataset(const PackJob& job, Workers& workers) {
  const bool isFinished = checkTarget(job.target);
  const SourceTree tree = scanSource(job.source, job.target, workers);
  if (workers.code() != 0)
    throw Failure(workers.code(), "cannot list all files; nothing is packed");
  if (tree.files.empty()) throw Failure(ENOENT, job.source + ": it has no files");
  const Plan plan =
      makePlan(tree.files, job.plan, estimateSizes(job.source, tree.files, job.plan.codec));
  const Manifest manifest = plan.manifest();
  if (isFinished && readManifest(job.target) != manifest)
    throw Failure(EEXIST, job.target +
                              ": it was packed from other files or with other options; pack into "
                              "a new directory");
  const std::string report = announceAll(job, tree, plan, workers);
  PackTotals totals{.files = tree.files.size(),
                    .samples = plan.samples,
                    .shards = manifest.shards.size(),
                    .incomplete = plan.incomplete.size(),
                    .extras = plan.extras.size(),
                    .skipped = tree.skipped.size()};
  for (const SourceFile& file : tree.files) totals.sourceBytes += file.sizeBytes;
  const auto marker = isFinished ? std::nullopt : std::optional(lockTarget(job.target));
  const auto unfinished = unfinishedShards(job, plan, workers, totals);
  if (isFinished && !unfinished.empty())
    throw Failure(EBADMSG, job.target + ": some shards are missing or corrupt; see --verify");
  if (!isFinished) {
    removeLeftovers(job.target, plan, unfinished);
    if (!report.empty()) publishFile(job.target, kReportName, report);
    writeShards(job, unfinished, workers, totals);
    if (workers.code() != 0)
      throw Failure(workers.code(), "some shards have failed; run the command again to continue");
    publishFile(job.target, kManifestName, encodeManifest(manifest));
  }
  unlink((job.target + "/" + kUnfinishedName).c_str());
  return totals;
}

}  // namespace trainfs::tfs::pack
