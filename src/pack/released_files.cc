#include "pack/released_files.h"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>

#include "admin/output/sizes.h"
#include "tree/bucket_tasks.h"

namespace trainfs::tfs::pack {
namespace {

// An agent downloads a larger file with parallel requests anyway.
constexpr uint64_t kRestoreAheadFileBytesMax = 64 << 20;
constexpr size_t kRestoreAheadFiles = 128;

std::string releasedPathOf(const std::string& directory, const SourceFile& file) {
  return directory.empty() ? file.path() : directory + "/" + file.path();
}

}  // namespace

void announceDownload(const std::string& directory, const std::vector<SourceFile>& files,
                      const Workers& workers) {
  const SourceFile* smallest = nullptr;
  uint64_t count = 0, bytes = 0;
  for (const SourceFile& file : files) {
    if (!file.isReleased) continue;
    if (smallest == nullptr || file.sizeBytes < smallest->sizeBytes) smallest = &file;
    ++count;
    bytes += file.sizeBytes;
  }
  if (smallest == nullptr) return;
  workers.warn(fmt::format("{} of {} released {} will be downloaded from the bucket",
                           formatBytes(bytes), count, count == 1 ? "file" : "files"));
  const std::string path = releasedPathOf(directory, *smallest);
  if (const Failure error = requestRestore(path))
    throw Failure(error.code, path + ": " + error.message);
}

void announceDownload(const std::string& directory, const std::vector<ListedShard>& shards,
                      bool readsTars, Workers& workers) {
  std::vector<SourceFile> files;
  for (const ListedShard& shard : shards) {
    files.push_back({shard.index});
    if (!readsTars) continue;
    for (const std::string& tar : shard.tars) files.push_back({tar});
  }
  workers.run("looking for released files", files.size(), 0, [&](size_t number) {
    const std::string path = releasedPathOf(directory, files[number]);
    struct stat status{};
    files[number].isReleased = isReleasedFile(path) && stat(path.c_str(), &status) == 0;
    files[number].sizeBytes = status.st_size;
  });
  announceDownload(directory, files, workers);
}

void RestoreAhead::reach(size_t position) {
  const size_t end = std::min(position + kRestoreAheadFiles, count_);
  for (size_t next = next_; next < end; next = next_) {
    if (!next_.compare_exchange_strong(next, next + 1)) continue;
    const SourceFile* file = fileAt_(next);
    if (file != nullptr && file->isReleased && file->sizeBytes <= kRestoreAheadFileBytesMax)
      requestRestore(releasedPathOf(directory_, *file));
  }
}

}  // namespace trainfs::tfs::pack
