#include "backup/plan/proof_sample.h"

#include <algorithm>

namespace trainfs::backup {

// A time far ahead comes from a wrong clock.
bool isProofDue(uint64_t last, uint64_t everySeconds, uint64_t now) {
  return everySeconds != 0 && (last == 0 || (now > last ? now - last : last - now) >= everySeconds);
}

void ProofSample::offer(size_t backup, ManifestEntry entry) {
  if (!entry.hasData()) return;
  if (entry.sizeBytes > kProofBytesMax) {
    if (!smallestHuge_ || entry.sizeBytes < smallestHuge_->entry.sizeBytes)
      smallestHuge_ = SampledFile{backup, std::move(entry)};
    return;
  }
  const uint64_t slot = random_() % ++offered_;
  if (reservoir_.size() < kProofFilesMax)
    reservoir_.push_back({backup, std::move(entry)});
  else if (slot < kProofFilesMax)
    reservoir_[slot] = {backup, std::move(entry)};
}

std::vector<SampledFile> ProofSample::take() {
  std::ranges::shuffle(reservoir_, random_);
  std::vector<SampledFile> files;
  uint64_t bytes = 0;
  for (const auto& file : reservoir_) {
    if (bytes + file.entry.sizeBytes > kProofBytesMax) continue;
    bytes += file.entry.sizeBytes;
    files.push_back(file);
  }
  if (files.empty() && smallestHuge_) files.push_back(*smallestHuge_);
  return files;
}

}  // namespace trainfs::backup
