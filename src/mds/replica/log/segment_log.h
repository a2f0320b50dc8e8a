// The log's files: segments of one size, written once when they are made and then used again and
// again, so that a write never changes a file's size and making it durable is one flush.
// A segment that other replicas still need goes to the RetainedLog instead of being used again.
// append() and sync() belong to the log's writer; the rest may be called on any thread.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "mds/replica/log/log_record.h"
#include "mds/replica/log/retained_log.h"

namespace trainfs::mds {

struct SegmentLogOptions {
  uint64_t segmentBytes = 8 * kMiB;
  // There from the start, so that a full disk does not stop the log.
  size_t segmentsLeast = 4;
  // Beyond, append() waits for cut().
  size_t segmentsMax = 32;
  // The newest entries are kept in memory, too, as long as they have no more bytes than this.
  uint64_t recentBytesMax = 4 * kMiB;
  // Called by append() when at most one of segmentsLeast is free: time for a checkpoint, and cut().
  std::function<void()> needsCut = [] {};
  RetentionOptions retention = {};
  // The log ends with an invalid record there: a torn write, or an acknowledged one that was
  // damaged later. Called by the constructor before it erases the record.
  std::function<void(const std::string& where)> mayHaveLostEnd = [](const std::string&) {};
};

class SegmentLog {
 public:
  // `directory` is the log's own and is made if it is not there. `appliedIndex`: what the store
  // has. Throws Corruption that names the file and the offset if a header is damaged, or an entry
  // above appliedIndex may be missing before a later one. Throws kj::Exception if the log has a
  // newer version, or no room.
  SegmentLog(std::string directory, uint64_t appliedIndex, const SegmentLogOptions& options);
  ~SegmentLog();
  SegmentLog(const SegmentLog&) = delete;
  SegmentLog& operator=(const SegmentLog&) = delete;

  // The last entry in the files when they were opened, even if the store has it. 0: none.
  uint64_t lastFoundIndex() const { return lastFoundIndex_; }
  size_t entryBytesMax() const;
  // Of what can be read; lastIndex() is one less than firstIndex() if that is nothing.
  uint64_t firstIndex() const;
  uint64_t lastIndex() const;
  uint64_t firstCachedIndex() const;  // read() needs no disk from there on
  // The retained entries, which only readRange() finds. They end where the others begin.
  LogTerms retainedTerms() const;
  // Up to `count` entries, and no further one after `bytesMax`. It ends before an entry that is
  // gone or cannot be read. The caller must check their terms.
  std::vector<LogEntry> readRange(uint64_t firstIndex, size_t count, size_t bytesMax) const;
  // Nothing: its segment was used again or is retained.
  std::optional<LogEntry> read(uint64_t index) const;
  // Without looking at the disk: its bytes may be missing.
  std::optional<LogEntry> head(uint64_t index) const;

  // What there is from firstIndex on is void, and `entries` follow; durable after sync(). Throws
  // kj::Exception when the disk refuses: what is in the log is unknown then, and only a restart
  // finds out.
  void append(uint64_t firstIndex, const std::vector<LogEntry>& entries);
  void sync();

  // The store is durable up to this index: segments without newer entries may be used again.
  void cut(uint64_t appliedIndex);
  RetainedLog& retained() { return retained_; }

 private:
  struct Segment {
    ~Segment();
    std::string path;
    int fd = -1;
    uint64_t sequence = 0;  // 0: never used
    uint64_t seed = 0;
    uint64_t lastIndex = 0;  // of the entries in it
    bool free = true;        // to be used again; until then it can be read
  };
  struct Place {  // of an entry
    std::shared_ptr<const Segment> segment;
    uint64_t offset = 0, sum = 0;  // of its bytes
    LogEntry entry;                // without them, if it is an older one
    uint32_t bytes = 0;
  };
  void openSegments();
  void load(uint64_t appliedIndex);
  void loadSegment(const std::shared_ptr<Segment>& segment, uint64_t appliedIndex,
                   std::string& invalidAt);
  void restoreLength(const Segment& segment) const;
  void clearEnd();
  void makeSegment();
  void startSegment();
  void takeFree();
  bool retain(const std::shared_ptr<Segment>& segment);
  std::shared_ptr<Segment> oldestFree() const;
  void freeWhatIsCut();
  void forget(const Segment& segment);
  std::optional<Place> placeOf(uint64_t index) const;
  size_t thatFit(std::span<const LogEntry> entries) const;
  void write(uint64_t firstIndex, std::span<const LogEntry> entries);
  void enter(uint64_t index, Place place);
  void forgetOld();

  const std::string directory_;
  const SegmentLogOptions options_;
  RetainedLog retained_;
  mutable std::mutex
      mutex_;  // over what follows, to current_; the writer reads what only it changes
  std::condition_variable cut_;
  std::vector<std::shared_ptr<Segment>> segments_;
  uint64_t cutTo_ = 0;
  uint64_t firstIndex_ = 1;
  std::deque<Place> places_;
  size_t recent_ = 0;  // of the places, those at the end that have their bytes
  uint64_t recentBytes_ = 0;
  std::shared_ptr<Segment> current_;

  uint64_t lastFoundIndex_ = 0;
  uint64_t at_ = 0;        // in the current one
  uint64_t sequence_ = 0;  // the last one given
};

}  // namespace trainfs::mds
