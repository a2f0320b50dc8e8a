// When a proof is due, and which files it restores. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <vector>

#include "backup_formats/manifest.h"

namespace trainfs::backup {

inline constexpr size_t kProofFilesMax = 32;
inline constexpr uint64_t kProofBytesMax = uint64_t{1} << 30;

// `last` is the time of the last proof or failed attempt, or 0.
bool isProofDue(uint64_t last, uint64_t everySeconds, uint64_t now);

struct SampledFile {
  size_t backup = 0;  // the caller's index
  ManifestEntry entry;
};

// Takes a uniform sample of the files with data that it is offered, in constant memory.
class ProofSample {
 public:
  explicit ProofSample(uint64_t seed) : random_(seed) {}

  void offer(size_t backup, ManifestEntry entry);
  // Up to kProofFilesMax files with up to kProofBytesMax in all. If every file is larger than that,
  // the smallest one.
  std::vector<SampledFile> take();

 private:
  std::mt19937_64 random_;
  uint64_t offered_ = 0;
  std::vector<SampledFile> reservoir_;
  std::optional<SampledFile> smallestHuge_;
};

}  // namespace trainfs::backup
