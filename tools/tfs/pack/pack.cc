// tfs pack and tfs unpack: the command lines and the results. docs/formats/shards.md.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <optional>

#include "admin/output/json_text.h"
#include "admin/output/sizes.h"
#include "pack/files.h"
#include "pack/pack_job.h"
#include "tfs/cli/command_line.h"
#include "tfs/pack/source_options.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr unsigned kPackThreadsDefault = 8;

CommandOption packThreadsOption(unsigned& threads) {
  const auto take = [&threads](const std::string& text) {
    constexpr ValueRange kRange{1, 256};
    const auto number = kRange.parse(text);
    if (number) threads = *number;
    return number ? "" : "--threads must be " + kRange.describe() + ", not '" + text + "'";
  };
  return {"threads", 'j', take};
}

struct PackArguments {
  pack::PackJob job;
  std::vector<std::string> lists;
  unsigned threads = kPackThreadsDefault;
  bool verifies = false, quiet = false, json = false;
};

// An option with two values. `on` sets the choice to true.
CommandOption packChoiceOption(const char* name, const char* on, const char* off,
                               std::optional<bool>& choice) {
  const auto take = [=, &choice](const std::string& value) -> std::string {
    const std::string word = lowerCase(value);
    choice = word == on;
    if (word == on || word == off) return {};
    return fmt::format("--{} must be {} or {}, not '{}'", name, on, off, value);
  };
  return {name, 0, take};
}

OptionTable packSourceOptions(pack::SourceOptions& options) {
  const auto takePair = [&](const std::string& value) {
    return pack::parsePairedFolders(value, options.pairedFolders.emplace());
  };
  const auto takeClasses = [&](const std::string& value) -> std::string {
    const std::string word = lowerCase(value);
    options.classes = word == "top" ? pack::ClassFolder::kTop : pack::ClassFolder::kParent;
    if (word == "top" || word == "parent") return {};
    return "--classes must be top or parent, not '" + value + "'";
  };
  return {packChoiceOption("key-end", "last-dot", "first-dot", options.keyEndsAtLastDot),
          packChoiceOption("linked-dirs", "follow", "skip", options.followsLinks),
          packChoiceOption("hidden-dirs", "skip", "keep", options.skipsHidden),
          packChoiceOption("jsonl", "rows", "files", options.takesRows),
          jsonlSuffixOption(options.jsonlSuffixes),
          {"pair", 0, takePair},
          {"classes", 0, takeClasses}};
}

// Returns an option that would have no effect on the rows of JSONL files, or null.
const char* optionNotForRows(const pack::PackJob& job) {
  if (job.options.classes != pack::ClassFolder::kNone) return "--classes";
  if (job.options.pairedFolders && !job.options.pairedFolders->empty()) return "--pair";
  if (job.plan.splitsByType) return "--split-by-type";
  if (!job.plan.parts.empty()) return "--parts";
  return job.plan.seed != 0 ? "--seed" : nullptr;
}

OptionTable packOptions(PackArguments& arguments) {
  pack::PlanOptions& plan = arguments.job.plan;
  const auto takeShardSize = [&](const std::string& value) -> std::string {
    if (parseBytes(value, plan.shardBytes) && plan.shardBytes >= 64 * kKiB &&
        plan.shardBytes <= 1024 * kGiB)
      return {};
    return "--shard-size must be from 64K to 1T, such as 256M, not '" + value + "'";
  };
  const auto takeCodec = [&](const std::string& value) {
    const auto codec = pack::codecNamed(lowerCase(value));
    if (codec) plan.codec = *codec;
    return codec ? "" : "--compress must be lz4, zstd or none, not '" + value + "'";
  };
  const auto takeSeed = [&](const std::string& value) {
    const auto seed = parseUnsigned(value);
    if (seed) plan.seed = *seed;
    return seed ? "" : "--seed must be a whole number, not '" + value + "'";
  };
  const auto takeIncomplete = [&](const std::string& value) -> std::string {
    const std::string word = lowerCase(value);
    arguments.job.warnsIfIncomplete = false;
    plan.keepsIncomplete = word != "aside";
    arguments.job.failsIfIncomplete = word == "fail";
    if (word == "keep" || word == "aside" || word == "fail") return {};
    return "--incomplete must be keep, aside or fail, not '" + value + "'";
  };
  OptionTable table = {
      {"shard-size", 's', takeShardSize},
      {"compress", 'c', takeCodec},
      {"split-by-type", 0, plan.splitsByType},
      {"parts", 0, [&](const char* types) { return pack::parseParts(types, plan.parts); }},
      {"incomplete", 0, takeIncomplete},
      {"no-shuffle", 0, [&] { plan.shuffles = false; }},
      {"seed", 0, takeSeed},
      {"files-from", 'T', arguments.lists},
      {"strict", 0, arguments.job.isStrict},
      {"verify", 0, arguments.verifies},
      packThreadsOption(arguments.threads),
      {"quiet", 'q', arguments.quiet},
      {"json", 0, arguments.json}};
  std::ranges::move(packSourceOptions(arguments.job.options), std::back_inserter(table));
  return table;
}

nlohmann::json packWarningsJson(const std::vector<pack::SourceWarning>& warnings) {
  nlohmann::json list = nlohmann::json::array();
  for (const pack::SourceWarning& each : warnings)
    list.push_back({{"kind", each.kind},
                    {"count", each.count},
                    {"example", each.example},
                    {"option", each.option},
                    {"message", each.message}});
  return list;
}

pack::PackTotals packOrPrintRefusal(const PackArguments& arguments, pack::Workers& workers) {
  try {
    return packDataset(arguments.job, workers);
  } catch (const pack::StrictRefusal& refusal) {
    if (arguments.json) printJsonLine({{"warnings", packWarningsJson(refusal.warnings)}});
    throw;
  }
}

pack::PackTotals verifyPacked(const pack::PackJob& job, pack::Workers& workers) {
  if (job.source.empty() || (job.selected.empty() && !job.options.changesFiles()))
    return verifyDataset(job, workers);
  const auto totals = verifyDataset({.target = job.target}, workers);
  if (workers.code() == 0) compareWithSource(job, workers);
  return totals;
}

void printPackTotals(const PackArguments& arguments, const pack::PackTotals& totals,
                     uint64_t failures) {
  if (arguments.json) {
    nlohmann::json result = {{"files", totals.files},
                             {"samples", totals.samples},
                             {"shards", totals.shards},
                             {"source_bytes", totals.sourceBytes},
                             {"stored_bytes", totals.storedBytes},
                             {"failures", failures}};
    if (!arguments.verifies) {
      result.update({{"resumed_shards", totals.resumedShards},
                     {"incomplete_samples", totals.incomplete},
                     {"extra_files", totals.extras},
                     {"skipped_files", totals.skipped},
                     {"classes", totals.classes},
                     {"warnings", packWarningsJson(totals.warnings)}});
    }
    printJsonLine(result);
  } else if (!arguments.quiet) {
    fmt::print("{} {} samples ({} files, {}) in {} shards ({})",
               arguments.verifies ? "checked" : "packed", totals.samples, totals.files,
               formatBytes(totals.sourceBytes), totals.shards, formatBytes(totals.storedBytes));
    if (totals.classes != 0) fmt::print(", with {} classes", totals.classes);
    if (totals.resumedShards != 0) fmt::print("; {} were there already", totals.resumedShards);
    if (arguments.verifies) fmt::print(": {} problems", failures);
    std::puts("");
  }
}

int runPack(int argc, char** argv) {
  PackArguments arguments;
  const auto [exitStatus, paths] = readCommandLine(kPack, argc, argv, packOptions(arguments));
  if (exitStatus) return *exitStatus;
  const bool hasSource = paths.size() > 1 || !arguments.lists.empty();
  if (paths.empty() || (!hasSource && !arguments.verifies) ||
      std::ranges::any_of(paths, &std::string::empty))
    return usageError(kPack.name, arguments.verifies ? "expected [SOURCE]... TARGET"
                                                     : "expected SOURCE... TARGET");
  if (const char* option = optionNotForRows(arguments.job);
      option != nullptr && arguments.job.options.takesRows == true)
    return usageError(kPack.name, fmt::format("{} does not apply to --jsonl rows", option));
  if (!arguments.job.options.jsonlSuffixes.empty() && arguments.job.options.takesRows != true)
    return usageError(kPack.name, "--suffix needs --jsonl rows");
  arguments.job.target = paths.back();
  pack::Workers workers(warningsOf(kPack.name), arguments.threads, arguments.quiet);
  return reportingFailures(kPack.name, [&] {
    std::ranges::for_each(paths, pack::refuseUrl);
    if (hasSource)
      selectSource(arguments.job,
                   withListedPaths({paths.begin(), paths.end() - 1}, arguments.lists));
    const auto totals = arguments.verifies ? verifyPacked(arguments.job, workers)
                                           : packOrPrintRefusal(arguments, workers);
    if (arguments.verifies && hasSource && workers.code() == EBADMSG)
      workers.warn(
          "a comparison needs the same --key-end, --linked-dirs, --hidden-dirs, --pair, "
          "--classes, --jsonl, --suffix, --parts and --incomplete as the packing");
    printPackTotals(arguments, totals, workers.failures());
    return workers.code();
  });
}

int runUnpack(int argc, char** argv) {
  pack::UnpackJob job;
  unsigned threads = kPackThreadsDefault;
  bool quiet = false, json = false;
  const OptionTable table = {{"overwrite", 'f', job.overwrites},
                             packThreadsOption(threads),
                             {"quiet", 'q', quiet},
                             {"json", 0, json}};
  auto [exitStatus, paths] = readCommandLine(kUnpack, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (paths.size() != 2 || paths[0].empty() || paths[1].empty())
    return usageError(kUnpack.name, "expected two directories: SHARDS TARGET");
  job.shards = paths[0];
  job.target = paths[1];
  pack::Workers workers(warningsOf(kUnpack.name), threads, quiet);
  if (const int code =
          reportingFailures(kUnpack.name, [&] { return unpackDataset(job, workers), 0; }))
    return code;
  if (json) {
    printJsonLine({{"files", job.files.load()},
                   {"bytes", job.bytes.load()},
                   {"present_files", job.present.load()},
                   {"failures", workers.failures()}});
  } else if (!quiet) {
    fmt::print("unpacked {} files ({}), of which {} were there already; {} failures\n",
               job.files.load(), formatBytes(job.bytes), job.present.load(), workers.failures());
  }
  return workers.code();
}

}  // namespace

const Command kPack = {"pack", "pack a tree of samples into WebDataset shards",
                       R"(Usage: tfs pack [OPTION]... SOURCE... TARGET
       tfs pack --verify [SOURCE]... TARGET
Packs the files below SOURCE into tar shards with an index, in the new directory TARGET. Files that
differ only after the first dot of their name, such as 0001.jpg and 0001.txt, are one sample. If
the command is interrupted, run it again to continue. A SOURCE is a directory, a file, or a quoted
pattern with *, ?, [], **, {a,b} or {000..127}.

  -T, --files-from FILE  read further SOURCEs from FILE, one on each line; - is standard input
      --strict           pack nothing if there is a warning; each says what to do
      --key-end WHERE    first-dot (default), or last-dot: cat.1.jpg and cat.2.jpg are two samples
      --linked-dirs HOW  skip (default) or follow symbolic links to directories
      --hidden-dirs HOW  keep (default) or skip directories whose names begin with a dot
      --pair FOLDERS     make one sample of images/1.jpg and labels/1.txt, with 'images,labels'
      --classes WHICH    add a class number (cls) from each sample's top or parent folder
      --jsonl WHAT       files (default), or rows: each row of .jsonl, .jsonl.gz, .jsonl.zst,
                         .json.gz and .json.zst files is a sample
      --suffix SUFFIX    also take the rows of files with this suffix, such as .json
  -s, --shard-size SIZE  aim at shards of this size (default: 256M)
  -c, --compress CODEC   lz4, zstd or none (default), for each file that is not compressed media
      --split-by-type    write aligned shards for each type, on the tiers that the rules name
      --parts TYPES      what a complete sample has, as in 'txt,jpg|png' (default: the types of at
                         least half of the samples)
      --incomplete WHAT  keep (default), aside (into extra-*.tar), or fail; all are reported
      --no-shuffle       store the samples in the order of their names
      --seed N           choose another shuffled order (default: 0)
      --verify           write nothing; check TARGET, and compare it with SOURCE
  -j, --threads N        work on N shards at once, 1 to 256 (default: 8)
  -q, --quiet            print neither the progress nor the result
      --json             print the result as JSON

Examples:
  tfs pack --strict /mnt/trainfs/raw/coco /mnt/trainfs/datasets/coco
  tfs pack --strict --classes top imagenet/train imagenet-train
  tfs pack --strict --jsonl rows 'c4/en/c4-train.*.json.gz' c4-train
  tfs pack --compress zstd --split-by-type --parts txt,jpg,mp4 clips clips-packed
  tfs pack --verify clips clips-packed
)",
                       runPack};

const Command kUnpack = {"unpack", "restore the files of a packed dataset",
                         R"(Usage: tfs unpack [OPTION]... SHARDS TARGET
Restores the files that tfs pack has stored in the directory SHARDS, below TARGET, and verifies their
checksums. If the command is interrupted, run it again to continue.

  -f, --overwrite        replace files that exist with other content
  -j, --threads N        work on N shards at once, 1 to 256 (default: 8)
  -q, --quiet            print neither the progress nor the result
      --json             print JSON: files, bytes, present_files, failures

Example:
  tfs unpack /mnt/trainfs/datasets/coco /scratch/coco
)",
                         runUnpack};

}  // namespace trainfs::tfs
