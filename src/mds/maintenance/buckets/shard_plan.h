// Decides which large files to restore ahead of readers that take numbered names in order. See
// "Prefetching" in docs/design/buckets.md. Pure: the caller supplies the time and the views. Owned
// by the MDS event loop.
#pragma once

#include <kj/time.h>

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// The files of one bucket whose names differ from a file's name only in a number. Of a striped
// directory, it has only this MDT's names.
struct ShardNeighbours {
  static constexpr size_t kEachSideMax = 4;
  struct Shard {
    InodeId inode;
    uint64_t sizeBytes = 0;
    bool released = false;
  };

  InodeId directory;
  std::string bucket;
  std::vector<Shard> before, after;  // the nearest first, and up to the first gap
};
// Any thread may call it.
ShardNeighbours findShardNeighbours(const View& view, InodeId file);

class ShardPlan {
 public:
  // A file is read in order if this many before it have been read or prefetched.
  static constexpr size_t kPredecessorsNeeded = 2;
  static constexpr uint64_t kAheadBytesMax = 16 * kGiB;  // of one read
  // Only the last reads of a directory count, or a shuffled epoch would soon look ordered.
  static constexpr size_t kReadsPerDirectoryMax = 16;
  static constexpr kj::Duration kLifetime = 30 * kj::MINUTES;
  static constexpr size_t kDirectoriesMax = 1024, kWaitingMax = 1024, kUnreadMax = 16 << 10;

  void noteRead(InodeId directory, InodeId file, kj::TimePoint now);
  // A client has read a file that has data. That counts only if this plan has chosen the file.
  void noteUse(InodeId file, kj::TimePoint now);

  // A file that has been read, and whose neighbours choose() needs.
  std::optional<InodeId> takeRead();
  bool hasReads() const { return !waiting_.empty(); }
  // Goes one file ahead for each of `before` that has been read.
  std::vector<InodeId> choose(const ShardNeighbours& neighbours, kj::TimePoint now);

 private:
  struct Read {
    InodeId file;
    kj::TimePoint at;
  };

  bool wasRead(InodeId directory, InodeId file, kj::TimePoint now) const;

  std::map<InodeId, std::vector<Read>> reads_;  // by directory, the oldest first; none is empty
  std::set<InodeId> waiting_;
  std::map<InodeId, InodeId> unread_;  // chosen files, with their directories
  std::deque<InodeId> chosen_;         // the oldest first
};

}  // namespace trainfs::mds
