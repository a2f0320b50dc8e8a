#include "client/prefetch/epoch_tracker.h"

#include <algorithm>
#include <utility>

namespace trainfs::client {

bool EpochTracker::note(const Read& read) {
  if (files_ >= kFilesMax) *this = {};
  auto& dataset = datasets_[read.parent];
  auto& directory = dataset.directories[read.directory];
  dataset.idleTicks = 0;
  const auto [file, added] = directory.files.try_emplace(read.file, kWasRead);
  files_ += added ? 1 : 0;
  const uint32_t prefetchedBytes = std::exchange(file->second, kWasRead);
  // A file that is read again proves nothing about the others.
  if (!added && prefetchedBytes == kWasRead) return false;
  dataset.unreadBytes -= prefetchedBytes;
  unreadBytes_ -= prefetchedBytes;
  ++dataset.reads;
  ++dataset.readsInTick;
  dataset.readBytes += std::max<uint64_t>(read.bytes, kFileBytesLeast);
  const size_t entries = std::max({directory.entries, read.entries, directory.files.size()});
  if (directory.isShared) dataset.sharedEntries -= directory.entries;
  dataset.entries += entries - std::exchange(directory.entries, entries);
  dataset.unknownEntries +=
      read.unknownEntries - std::exchange(directory.unknownEntries, read.unknownEntries);
  directory.isShared = !read.isSoleClient;
  if (directory.isShared) dataset.sharedEntries += directory.entries;
  return isEpoch(dataset) && hasRoom(dataset) &&
         (!directory.candidates.empty() || needsListing(directory));
}

std::vector<InodeId> EpochTracker::take(const Read& read, const Source& source) {
  auto& dataset = datasets_.at(read.parent);
  auto& directory = dataset.directories.at(read.directory);
  if (needsListing(directory)) {
    directory.listedEntries = directory.entries;
    directory.candidates = source.list(read.directory);
    std::erase_if(directory.candidates, [&](InodeId id) { return directory.files.contains(id); });
    files_ += directory.candidates.size();
  }
  std::vector<InodeId> batch;
  uint64_t batchBytes = 0;
  for (size_t i = 0; i < kBatchFiles && batchBytes < kBatchBytes; ++i) {
    if (directory.candidates.empty()) break;
    const InodeId file = directory.candidates.back();
    directory.candidates.pop_back();
    const uint64_t bytes = directory.files.contains(file) ? 0 : source.bytesOf(file);
    if (bytes == 0 || bytes > kBatchBytes) {
      --files_;
      continue;
    }
    const auto counted = std::max(static_cast<uint32_t>(bytes), kFileBytesLeast);
    directory.files.emplace(file, counted);
    batch.push_back(file);
    batchBytes += counted;
  }
  dataset.unreadBytes += batchBytes;
  unreadBytes_ += batchBytes;
  return batch;
}

void EpochTracker::tick() {
  for (auto& [parent, dataset] : datasets_) {
    ++dataset.idleTicks;
    dataset.readsInLastTick = std::exchange(dataset.readsInTick, 0);
  }
  std::erase_if(datasets_, [this](const auto& each) {
    const Dataset& dataset = each.second;
    if (dataset.idleTicks < kIdleTicks) return false;
    unreadBytes_ -= dataset.unreadBytes;
    for (const auto& [id, directory] : dataset.directories)
      files_ -= directory.files.size() + directory.candidates.size();
    return true;
  });
}

// A directory counts as shared until it has been listed, so a few such entries prove nothing.
bool EpochTracker::isReadAlone(const Dataset& dataset) {
  constexpr size_t kSharedShare = 16;
  return dataset.sharedEntries <= dataset.entries / kSharedShare;
}

// The margin above one half allows for directories whose entries are not all known yet.
bool EpochTracker::isEpoch(const Dataset& dataset) {
  constexpr size_t kMarginShare = 32, kAloneShare = 8;
  const size_t entries = dataset.entries + dataset.unknownEntries;
  const size_t readsBefore =
      isReadAlone(dataset) ? entries / kAloneShare : entries / 2 + entries / kMarginShare;
  if (dataset.reads < kReadsMin || dataset.reads <= readsBefore) return false;
  const size_t rest = entries - dataset.reads;
  return rest * (dataset.readBytes / dataset.reads) <= kRestBytesMax &&
         rest <= kRestTicksMax * std::max(dataset.readsInTick, dataset.readsInLastTick);
}

bool EpochTracker::needsListing(const Directory& directory) {
  constexpr size_t kGrowthShare = 8;
  return directory.candidates.empty() && directory.files.size() < directory.entries &&
         directory.entries > directory.listedEntries + directory.listedEntries / kGrowthShare;
}

// Prefetched files that are never read keep their share, so prefetching stops by itself.
bool EpochTracker::hasRoom(const Dataset& dataset) const {
  return dataset.unreadBytes < dataset.readBytes / (isReadAlone(dataset) ? 1 : 2) &&
         unreadBytes_ + 2 * kBatchBytes <= kUnreadBytesMax;
}

}  // namespace trainfs::client
