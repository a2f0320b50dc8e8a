#include "client/prefetch/epoch_ahead.h"

#include <utility>
#include <vector>

#include "client/cache/inodes.h"
#include "client/prefetch/small_files.h"

namespace trainfs::client {

static_assert(EpochTracker::kUnreadBytesMax <= SmallBuffers::kBytesMax);
static_assert(EpochTracker::kFileBytesLeast >= SmallBuffers::kFileBytesLeast);

void EpochAhead::read(InodeId directory, size_t unknownEntries, InodeId file, uint64_t bytes,
                      Strand::FollowUps& followUps) {
  if (bytes > SmallBuffers::kFileBytesMax) return;
  const auto inode = inodes_.find(directory);
  const EpochTracker::Read read{.parent = inodes_.parentOf(directory),
                                .directory = directory,
                                .file = file,
                                .bytes = bytes,
                                .entries = inodes_.entries().countOf(directory),
                                .isSoleClient = inode && inode->hints.isSoleClient,
                                .unknownEntries = unknownEntries};
  const EpochTracker::Source source{
      .list =
          [this](InodeId id) {
            return inodes_.entries().inodesOf(id, EpochTracker::kFilesMax / 2);
          },
      .bytesOf = [this](InodeId id) { return files_.bytesToPrefetch(id); }};
  if (!tracker_.note(read) || *batches_ >= kBatchesInFlightMax) return;
  auto files = tracker_.take(read, source);
  if (files.empty()) return;
  ++*batches_;
  followUps.emplace_back([this, files = std::move(files)] {
    files_.prefetch(files, {nullptr, [batches = batches_](void*) { --*batches; }});
  });
}

}  // namespace trainfs::client
