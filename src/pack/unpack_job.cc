// Restores the files of a packed dataset.
#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <array>
#include <filesystem>

#include "pack/pack_job.h"
#include "pack/released_files.h"
#include "pack/shard_reader.h"

namespace trainfs::tfs::pack {
namespace {

// False: there is no such file. Throws if it is another one and must stay.
bool isRestored(const UnpackJob& job, const std::string& path, const Member& member) {
  struct stat status{};
  if (lstat(path.c_str(), &status) != 0) return false;
  if (S_ISREG(status.st_mode) && static_cast<uint64_t>(status.st_size) == member.sizeBytes &&
      File(path, O_RDONLY).checksum(member.sizeBytes) == member.checksum)
    return true;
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
    workers.attempt([&] {
      if (isRestored(job, path, member)) {
        ++job.present;
      } else {
        restoreFile(reader, member, path);
      }
      ++job.files;
      job.bytes += member.sizeBytes;
    });
  }
}

}  // namespace

void unpackDataset(UnpackJob& job, Workers& workers) {
  refuseUrl(job.shards);
  refuseUrl(job.target);
  const auto shards = readManifest(job.shards).all();
  makeDirectories(job.target);
  announceDownload(job.shards, shards, true, workers);
  workers.run("unpacking shards", shards.size(), 0,
              [&](size_t number) { unpackShard(job, shards[number], workers); });
}

}  // namespace trainfs::tfs::pack
