// tfs unpack: restores the files of a packed dataset.
#include <spdlog/fmt/fmt.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/sizes.h"
#include "pack/pack_job.h"
#include "tfs/pack/pack_commands.h"

namespace trainfs::tfs {
namespace {

int runUnpack(int argc, char** argv) {
  constexpr option kLongOptions[] = {
      {"overwrite", no_argument, nullptr, 'f'},  {"threads", required_argument, nullptr, 'j'},
      {"quiet", no_argument, nullptr, 'q'},      {"json", no_argument, nullptr, kLongJson},
      {"help", no_argument, nullptr, kLongHelp}, {nullptr, 0, nullptr, 0}};
  pack::UnpackJob job;
  unsigned threads = kPackThreadsDefault;
  bool quiet = false, json = false;
  OptionReader reader(argc, argv, ":fhj:q", kLongOptions);
  for (int option = 0; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kUnpack.name, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kUnpack.help, stdout), 0;
    job.overwrites |= option == 'f';
    quiet |= option == 'q';
    json |= option == kLongJson;
    const auto wrong = option == 'j' ? parsePackThreads(reader.argument(), threads) : "";
    if (!wrong.empty()) return usageError(kUnpack.name, wrong);
  }
  if (argc - reader.firstPositional() != 2 || *argv[argc - 2] == '\0' || *argv[argc - 1] == '\0')
    return usageError(kUnpack.name, "expected two directories: SHARDS TARGET");
  job.shards = argv[argc - 2];
  job.target = argv[argc - 1];
  pack::Workers workers(warningsOf(kUnpack.name), threads, quiet);
  if (const int code =
          reportingFailures(kUnpack.name, [&] { return unpackDataset(job, workers), 0; }))
    return code;
  if (json) {
    std::puts(jsonLine({{"files", job.files.load()},
                        {"bytes", job.bytes.load()},
                        {"present_files", job.present.load()},
                        {"failures", workers.failures()}})
                  .c_str());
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
