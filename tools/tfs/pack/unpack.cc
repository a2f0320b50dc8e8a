// tfs unpack: restores the files of a packed dataset.
#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <array>
#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "tfs/pack/pack_commands.h"
#include "tfs/pack/shard_reader.h"
#include "tfs/pack/workers.h"

namespace trainfs::tfs {
namespace {

using namespace pack;

struct UnpackJob {
  std::string shards, target;
  bool overwrites = false;
  std::atomic<uint64_t> files{0}, bytes{0}, present{0};
};

// False: there is no such file. Throws if it is another one and must stay.
bool isRestored(const UnpackJob& job, const std::string& path, const Member& member) {
  struct stat status{};
  if (lstat(path.c_str(), &status) != 0) return false;
  if (S_ISREG(status.st_mode) && static_cast<uint64_t>(status.st_size) == member.sizeBytes) {
    Checksum checksum;
    File(path, O_RDONLY).readPieces(0, member.sizeBytes, [&](auto piece) { checksum.add(piece); });
    if (checksum.value() == member.checksum) return true;
  }
  if (S_ISDIR(status.st_mode))
    throw Failure(EISDIR, path + ": a directory has the name of this file; move it away");
  if (job.overwrites) return false;
  throw Failure(EEXIST, path + ": it exists with other content; use --overwrite to replace it");
}

// The file gets its name when it is whole. The partial name keeps the extension, for the rules of
// the tiers, and is the same in every run, so that the next run replaces a leftover.
void restoreFile(const ShardReader& reader, const Member& member,
                 const std::filesystem::path& path) {
  makeDirectories(path.parent_path());
  const std::string partial =
      path.parent_path() / fmt::format("{}{:016x}{:.32}", kPartialPrefix,
                                       std::hash<std::string>{}(member.name()),
                                       path.extension().string());
  unlink(partial.c_str());
  const File file(partial, O_WRONLY | O_CREAT | O_EXCL, member.mode);
  try {
    reader.read(member, [&](std::string_view piece) { file.write(piece); });
    constexpr int64_t kSecond = 1'000'000'000;
    const int64_t fraction = ((member.mtimeNanoseconds % kSecond) + kSecond) % kSecond;
    const int64_t seconds =
        (member.mtimeNanoseconds / kSecond) - (member.mtimeNanoseconds % kSecond < 0 ? 1 : 0);
    const std::array<timespec, 2> times{{{0, UTIME_OMIT}, {seconds, fraction}}};
    if (futimens(file.descriptor(), times.data()) != 0) failOn(path);
    renameFile(partial, path);
  } catch (const Failure&) {
    unlink(partial.c_str());
    throw;
  }
}

void unpackShard(UnpackJob& job, const ListedShard& shard, Workers& workers) {
  const ShardReader reader(job.shards, shard);
  for (const Member& member : reader.index().members) {
    const std::string path = job.target + "/" + member.name();
    try {
      if (isRestored(job, path, member)) {
        ++job.present;
      } else {
        restoreFile(reader, member, path);
      }
      ++job.files;
      job.bytes += member.sizeBytes;
    } catch (const Failure& error) {
      workers.fail(error.code, error.what());
    }
  }
}

int runUnpack(int argc, char** argv) {
  constexpr option kLongOptions[] = {
      {"overwrite", no_argument, nullptr, 'f'},  {"threads", required_argument, nullptr, 'j'},
      {"quiet", no_argument, nullptr, 'q'},      {"json", no_argument, nullptr, kLongJson},
      {"help", no_argument, nullptr, kLongHelp}, {nullptr, 0, nullptr, 0}};
  UnpackJob job;
  unsigned threads = kThreadsDefault;
  bool quiet = false, json = false;
  OptionReader reader(argc, argv, ":fhj:q", kLongOptions);
  for (int option = 0; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kUnpack.name, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kUnpack.help, stdout), 0;
    job.overwrites |= option == 'f';
    quiet |= option == 'q';
    json |= option == kLongJson;
    const auto wrong = option == 'j' ? parseThreads(reader.argument(), threads) : "";
    if (!wrong.empty()) return usageError(kUnpack.name, wrong);
  }
  if (argc - reader.firstPositional() != 2 || *argv[argc - 2] == '\0' || *argv[argc - 1] == '\0')
    return usageError(kUnpack.name, "expected two directories: SHARDS TARGET");
  job.shards = argv[argc - 2];
  job.target = argv[argc - 1];
  Workers workers(kUnpack.name, threads, quiet);
  try {
    refuseUrl(job.shards);
    refuseUrl(job.target);
    const auto shards = readManifest(job.shards).all();
    makeDirectories(job.target);
    workers.run("unpacking shards", shards.size(), 0,
                [&](size_t number) { unpackShard(job, shards[number], workers); });
  } catch (const Failure& error) {
    return failure(kUnpack.name, printable(error.what()), error.code);
  }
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
