// For sources whose data is only in a bucket. A read restores such a file, but waits for it, so
// small files are requested ahead of the reads.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "pack/index.h"
#include "pack/scan.h"
#include "pack/workers.h"

namespace trainfs::tfs::pack {

// Says how much reading the released ones among these files downloads. It throws Failure if no
// agent has their bucket, because the reads would wait without a word. Call it only while no task
// runs. The paths of the files start at `directory`, unless that is empty.
void announceDownload(const std::string& directory, const std::vector<SourceFile>& files,
                      const Workers& workers);
// The same for the files of a packed dataset.
void announceDownload(const std::string& directory, const std::vector<ListedShard>& shards,
                      bool readsTars, Workers& workers);

// Requests the restores of a sequence of files, a limited number ahead of the reader. Thread-safe.
class RestoreAhead {
 public:
  // Null for a position without a file.
  using FileAt = std::function<const SourceFile*(size_t position)>;

  RestoreAhead(std::string directory, size_t count, FileAt fileAt)
      : directory_(std::move(directory)), count_(count), fileAt_(std::move(fileAt)) {}

  // Call it before reading that file.
  void reach(size_t position);

 private:
  const std::string directory_;
  const size_t count_;
  const FileAt fileAt_;
  std::atomic<size_t> next_{0};  // the first position that no thread has looked at
};

}  // namespace trainfs::tfs::pack
