// tfs unpack: restores the files of a packed dataset.
#include <spdlog/fmt/fmt.h>

#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/sizes.h"
#include "pack/pack_job.h"
#include "tfs/pack/pack_commands.h"

namespace trainfs::tfs {
namespace {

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
