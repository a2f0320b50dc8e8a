// Log segments that the store no longer needs, retained for replicas that are behind. It keeps a
// few numbers in memory for each segment, nothing for each entry, and no file open. Belongs to a
// SegmentLog; any thread. docs/formats/mdt.md, "Retained segments".
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "mds/replica/log/retention.h"
#include "trainfs/base/mutex.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// The limit is the size of the store within these bounds, and at most half of the space that is
// available beyond `freeBytesMin`. To copy the store is cheaper than to replay a longer log.
struct RetentionOptions {
  uint64_t leastBytes = kGiB;
  uint64_t mostBytes = 64 * kGiB;
  uint64_t freeBytesMin = 256 * kMiB;
  std::function<uint64_t()> storeBytes = [] { return uint64_t{0}; };
  std::function<uint64_t()> freeBytes = nullptr;  // null: of the log's file system
};

class RetainedLog {
 public:
  struct Segment {
    uint64_t sequence = 0;
    LogTerms terms;  // of its entries that no later segment has replaced
    uint64_t endIndex() const { return terms.endIndex(); }
  };

  RetainedLog(std::string directory, uint64_t segmentBytes, RetentionOptions options)
      : directory_(std::move(directory)),
        segmentBytes_(segmentBytes),
        options_(std::move(options)) {}

  // Finds the segments that lead without a gap to the entry `next`, which is in the segment
  // `nextSequence`. The others are dropped, also those that cannot be read.
  void load(uint64_t nextSequence, LogPosition next);
  // Whether a segment that ends with this entry is wanted and fits. Drops older ones for it.
  bool makeRoomFor(uint64_t lastIndex);
  // Takes over the file at `path`. Returns false if it cannot be renamed.
  bool add(const std::string& path, Segment segment);
  void clear();

  // Segments that end before this entry are not needed. UINT64_MAX: none is.
  void keepFrom(uint64_t index) { wantedFrom_ = index; }
  // Drops what is not needed or exceeds the limit, and deletes a bounded number of files.
  void trim();
  // Deletes segments until the disk has `freeBytesMin`. At most one system call if it has.
  void yieldSpace();

  std::optional<uint64_t> firstIndex() const;
  // Nothing if there is no entry.
  std::optional<LogTerms> terms() const;
  Retention retention(uint64_t fromIndex) const;
  // May read a whole segment from the disk. Throws kj::Exception if that fails.
  std::optional<LogEntry> read(uint64_t index) const;

 private:
  struct Content {
    uint64_t sequence = 0, firstIndex = 0;
    std::vector<LogEntry> entries;
  };

  std::string pathOf(uint64_t sequence) const;
  Content readContent(uint64_t sequence) const;
  std::optional<LogTerms> readTerms(uint64_t sequence, LogPosition next) const;
  uint64_t freeBytes() const;
  uint64_t updateLimit();
  void dropBeyond(uint64_t limitBytes);
  void dropOldest() REQUIRES(mutex_);
  bool deleteOne();

  const std::string directory_;
  const uint64_t segmentBytes_;
  const RetentionOptions options_;
  std::atomic<uint64_t> wantedFrom_ = UINT64_MAX, limitBytes_ = 0, storeBytes_ = 0;
  mutable Mutex mutex_;
  std::deque<Segment> segments_ GUARDED_BY(mutex_);  // oldest first, without a gap
  std::deque<uint64_t> dropped_ GUARDED_BY(mutex_);  // their files still exist
  mutable std::deque<std::shared_ptr<const Content>> cached_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::mds
