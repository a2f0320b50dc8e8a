// tfs pack: the command line and the result.
#include <spdlog/fmt/fmt.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "pack/files.h"
#include "pack/pack_job.h"
#include "tfs/pack/pack_commands.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

enum PackOption : int {
  kOptionVerify = 512,
  kOptionSplit,
  kOptionParts,
  kOptionIncomplete,
  kOptionNoShuffle,
  kOptionSeed,
};

struct PackArguments {
  pack::PackJob job;
  unsigned threads = kPackThreadsDefault;
  bool verifies = false, quiet = false, json = false;
};

// Returns what is wrong, or an empty string.
std::string applyPackOption(int option, const std::string& value, PackArguments& arguments) {
  pack::PlanOptions& plan = arguments.job.plan;
  const std::string word = lowerCase(value);
  arguments.verifies |= option == kOptionVerify;
  arguments.quiet |= option == 'q';
  arguments.json |= option == kLongJson;
  plan.splitsByType |= option == kOptionSplit;
  plan.shuffles &= option != kOptionNoShuffle;
  switch (option) {
    case 'j':
      return parsePackThreads(value, arguments.threads);
    case kOptionParts:
      return pack::parseParts(value, plan.parts);
    case 's':
      if (parseBytes(value, plan.shardBytes) && plan.shardBytes >= 64 * kKiB &&
          plan.shardBytes <= 1024 * kGiB)
        return {};
      return "--shard-size must be from 64K to 1T, such as 256M, not '" + value + "'";
    case 'c':
      if (!pack::codecNamed(word))
        return "--compress must be lz4, zstd or none, not '" + value + "'";
      plan.codec = *pack::codecNamed(word);
      return {};
    case kOptionSeed:
      if (!parseUnsigned(value)) return "--seed must be a whole number, not '" + value + "'";
      plan.seed = *parseUnsigned(value);
      return {};
    case kOptionIncomplete:
      plan.keepsIncomplete = word != "aside";
      arguments.job.failsIfIncomplete = word == "fail";
      if (word == "keep" || word == "aside" || word == "fail") return {};
      return "--incomplete must be keep, aside or fail, not '" + value + "'";
    default:
      return {};
  }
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
                     {"skipped_files", totals.skipped}});
    }
    std::puts(jsonLine(result).c_str());
  } else if (!arguments.quiet) {
    fmt::print("{} {} samples ({} files, {}) in {} shards ({})",
               arguments.verifies ? "checked" : "packed", totals.samples, totals.files,
               formatBytes(totals.sourceBytes), totals.shards, formatBytes(totals.storedBytes));
    if (totals.resumedShards != 0) fmt::print("; {} were there already", totals.resumedShards);
    if (arguments.verifies) fmt::print(": {} problems", failures);
    std::puts("");
  }
}

int runPack(int argc, char** argv) {
  constexpr option kLongOptions[] = {{"shard-size", required_argument, nullptr, 's'},
                                     {"compress", required_argument, nullptr, 'c'},
                                     {"split-by-type", no_argument, nullptr, kOptionSplit},
                                     {"parts", required_argument, nullptr, kOptionParts},
                                     {"incomplete", required_argument, nullptr, kOptionIncomplete},
                                     {"no-shuffle", no_argument, nullptr, kOptionNoShuffle},
                                     {"seed", required_argument, nullptr, kOptionSeed},
                                     {"verify", no_argument, nullptr, kOptionVerify},
                                     {"threads", required_argument, nullptr, 'j'},
                                     {"quiet", no_argument, nullptr, 'q'},
                                     {"json", no_argument, nullptr, kLongJson},
                                     {"help", no_argument, nullptr, kLongHelp},
                                     {nullptr, 0, nullptr, 0}};
  PackArguments arguments;
  OptionReader reader(argc, argv, ":c:hj:qs:", kLongOptions);
  for (int option = 0; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kPack.name, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kPack.help, stdout), 0;
    if (const auto wrong = applyPackOption(option, reader.argument(), arguments); !wrong.empty())
      return usageError(kPack.name, wrong);
  }
  const std::vector<std::string> paths(argv + reader.firstPositional(), argv + argc);
  if ((paths.size() != 2 && (paths.size() != 1 || !arguments.verifies)) ||
      std::ranges::any_of(paths, &std::string::empty))
    return usageError(kPack.name, arguments.verifies ? "expected [SOURCE] TARGET"
                                                     : "expected two directories: SOURCE TARGET");
  if (paths.size() == 2) arguments.job.source = paths.front();
  arguments.job.target = paths.back();
  pack::Workers workers(warningsOf(kPack.name), arguments.threads, arguments.quiet);
  return reportingFailures(kPack.name, [&] {
    std::ranges::for_each(paths, pack::refuseUrl);
    const auto totals = arguments.verifies ? verifyDataset(arguments.job, workers)
                                           : packDataset(arguments.job, workers);
    printPackTotals(arguments, totals, workers.failures());
    return workers.code();
  });
}

}  // namespace

std::string parsePackThreads(const std::string& text, unsigned& threads) {
  constexpr ValueRange kRange{1, 256};
  const auto number = kRange.parse(text);
  if (!number) return "--threads must be " + kRange.describe() + ", not '" + text + "'";
  threads = *number;
  return {};
}

const Command kPack = {"pack", "pack a tree of samples into WebDataset shards",
                       R"(Usage: tfs pack [OPTION]... SOURCE TARGET
       tfs pack --verify [SOURCE] TARGET
Packs the files below SOURCE into tar shards with an index, in the new directory TARGET. Files that
differ only after the first dot of their name, such as 0001.jpg and 0001.txt, are one sample. If
the command is interrupted, run it again to continue.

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
  tfs pack /mnt/trainfs/raw/coco /mnt/trainfs/datasets/coco
  tfs pack --compress zstd --split-by-type --parts txt,jpg,mp4 clips clips-packed
  tfs pack --verify clips clips-packed
)",
                       runPack};

}  // namespace trainfs::tfs
