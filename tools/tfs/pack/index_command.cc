// tfs index: the command line and the result. docs/formats/indexes.md.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "pack/files.h"
#include "pack/index_job.h"
#include "tfs/cli/command_line.h"
#include "tfs/pack/source_options.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

struct IndexArguments {
  pack::IndexJob job;
  std::vector<std::string> lists;
  unsigned threads = 8;
  bool quiet = false, json = false;
};

OptionTable indexOptions(IndexArguments& arguments) {
  const auto takeOutput = [&](const std::string& value) -> std::string {
    arguments.job.output = value;
    return value.empty() ? "--output needs a directory" : "";
  };
  const auto takeThreads = [&](const std::string& value) {
    constexpr ValueRange kRange{1, 256};
    const auto number = kRange.parse(value);
    if (number) arguments.threads = *number;
    return number ? "" : "--threads must be " + kRange.describe() + ", not '" + value + "'";
  };
  return {{"output", 'o', takeOutput},          jsonlSuffixOption(arguments.job.jsonlSuffixes),
          {"files-from", 'T', arguments.lists}, {"force", 'f', arguments.job.rereadsAll},
          {"threads", 'j', takeThreads},        {"quiet", 'q', arguments.quiet},
          {"json", 0, arguments.json}};
}

void printIndexTotals(const IndexArguments& arguments, const pack::IndexTotals& totals,
                      const pack::Workers& workers) {
  constexpr size_t kShownMax = 20;
  for (size_t i = 0; i < std::min(totals.warnings.size(), kShownMax); ++i)
    workers.warn(printable(totals.warnings[i]));
  if (totals.warnings.size() > kShownMax)
    workers.warn(fmt::format("{} warnings in all", totals.warnings.size()));
  if (arguments.json) {
    printJsonLine({{"files", totals.files},
                   {"samples", totals.samples},
                   {"unchanged_files", totals.unchangedFiles},
                   {"warnings", totals.warnings.size()}});
  } else if (!arguments.quiet) {
    fmt::print("indexed {} samples of {} files ({} unchanged) in {}\n", totals.samples,
               totals.files, totals.unchangedFiles,
               totals.directories == 1 ? printable(totals.directory)
                                       : fmt::format("{} directories", totals.directories));
  }
}

int runIndex(int argc, char** argv) {
  IndexArguments arguments;
  const auto [exitStatus, paths] = readCommandLine(kIndex, argc, argv, indexOptions(arguments));
  if (exitStatus) return *exitStatus;
  if ((paths.empty() && arguments.lists.empty()) || std::ranges::any_of(paths, &std::string::empty))
    return usageError(kIndex.name, "expected files, directories or patterns");
  pack::Workers workers(warningsOf(kIndex.name), arguments.threads, arguments.quiet);
  return reportingFailures(kIndex.name, [&] {
    const auto names = withListedPaths(paths, arguments.lists);
    std::ranges::for_each(names, pack::refuseUrl);
    pack::refuseUrl(arguments.job.output);
    printIndexTotals(arguments, indexDataset(arguments.job, names, workers), workers);
    return 0;
  });
}

}  // namespace

const Command kIndex = {"index", "index JSONL files, tar files or shards for random access",
                        R"(Usage: tfs index [OPTION]... PATH...
Indexes a JSONL file, a WebDataset tar file, or all such files below a directory, so that
JsonlDataset and TarDataset of the Python package read them in place. Run it again after the files
have changed. In a directory of tfs pack, it adds or repairs the binary indexes of the shards.
A PATH may be a quoted pattern with *, ?, [], **, {a,b} or {000..127}.

  -o, --output DIR     write the index to DIR (default: PATH/.tfs-index, or beside the files)
  -T, --files-from FILE
                       read further PATHs from FILE, one on each line; - is standard input
      --suffix SUFFIX  also take files with this suffix as JSONL, besides .jsonl and .ndjson
  -f, --force          also read the files whose size and time have not changed
  -j, --threads N      work on N files at once, 1 to 256 (default: 8)
  -q, --quiet          print neither the progress nor the result
      --json           print JSON: files, samples, unchanged_files, warnings

Examples:
  tfs index /mnt/trainfs/corpora/web
  tfs index '/mnt/trainfs/corpora/laion/train-{000..127}.tar'
  tfs index --suffix .json --output /mnt/trainfs/indexes/c4 /mnt/shared/c4
)",
                        runIndex};

}  // namespace trainfs::tfs
