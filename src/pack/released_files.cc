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

void announceReleased(uint64_t files, uint64_t bytes, const Workers& workers) {
  if (files == 0) return;
  workers.warn(fmt::format("{} of {} released {} will be downloaded from the bucket",
                           formatBytes(bytes), files, files == 1 ? "file" : "files"));
}

}  // namespace

void announceDownload(const std::vector<SourceFile>& files, const Workers& workers) {
  uint64_t count = 0, bytes = 0;
  for (const SourceFile& file : files) {
    if (!file.isReleased) continue;
    ++count;
    bytes += file.sizeBytes;
  }
  announceReleased(count, bytes, workers);
}

void announceDownload(const std::string& directory, const std::vector<ListedShard>& shards,
                      bool readsTars, Workers& workers) {
  std::atomic<uint64_t> count{0}, bytes{0};
  const auto add = [&](const std::string& name) {
    const std::string path = directory + "/" + name;
    struct stat status{};
    if (!isReleasedFile(path) || stat(path.c_str(), &status) != 0) return;
    ++count;
    bytes += status.st_size;
  };
  workers.run("looking for released files", shards.size(), 0, [&](size_t number) {
    add(shards[number].index);
    if (readsTars) std::ranges::for_each(shards[number].tars, add);
  });
  announceReleased(count, bytes, workers);
}

void RestoreAhead::reach(size_t position) {
  const size_t end = std::min(position + kRestoreAheadFiles, count_);
  for (size_t next = next_; next < end; next = next_) {
    if (!next_.compare_exchange_strong(next, next + 1)) continue;
    if (const SourceFile* file = fileAt_(next);
        file != nullptr && file->sizeBytes <= kRestoreAheadFileBytesMax)
      request(*file);
  }
  // Without an agent, the read would wait without a word.
  if (const SourceFile* file = fileAt_(position)) request(*file);
}

void RestoreAhead::request(const SourceFile& file) const {
  if (!file.isReleased || file.label >= 0) return;
  const std::string path = directory_.empty() ? file.path() : directory_ + "/" + file.path();
  if (const Failure error = requestRestore(path))
    throw Failure(error.code, path + ": " + error.message);
}

}  // namespace trainfs::tfs::pack
