// Decides by a mount's recent reads whether a large file would stay in the page cache until it is
// read again. docs/design/fuse.md has the rule. Pure: no clock and no lock.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>

#include "trainfs/types.h"

namespace trainfs::client {

// Counts the bytes of large files that the kernel has requested. The total serves as a clock.
// Thread-safe, but only one thread may call tick().
class LargeReads {
 public:
  static constexpr size_t kWindowTicks = 720;  // an hour
  static constexpr size_t kPauseTicks = 60;    // after such a pause, another job has started

  uint64_t add(uint64_t bytes) { return total_ += bytes; }  // returns the new total
  uint64_t totalBytes() const { return total_; }
  uint64_t recentBytes() const;  // within the window, and since the last pause
  void tick();                   // every 5 s

 private:
  std::atomic<uint64_t> total_{0}, windowStart_{0};
  std::deque<uint64_t> totals_;  // at each tick of the window
};

// Each 64th of a file has a mark in its middle, except for the two at either end, where programs
// look for headers and indexes. Returns a bit for each mark in the range. A mark that is read twice
// shows another pass, also over a part of the file.
uint64_t marksIn(FileRange range, uint64_t sizeBytes);

// A large file at the time of a read-only open.
struct FileHistory {
  uint64_t sizeBytes = 0;
  uint64_t streamedBytes = 0, filledBytes = 0;  // read past the page cache, and into it
  uint64_t sinceReadBytes = 0;                  // that the mount has read since this file
  bool wasReread = false;                       // in part
  bool hasOtherHandles = false;
  bool isLocal = false;
};

enum class StreamChoice : uint8_t {
  kStream,
  kFits,       // the page cache has room for it, or has its pages already
  kReadAgain,  // it would have stayed in the page cache since its last pass
  kShared,     // several readers would fetch it
};

// `budgetBytes`: how much of large files is expected to stay in the page cache.
StreamChoice chooseStreaming(const FileHistory& file, uint64_t recentBytes, uint64_t budgetBytes);

}  // namespace trainfs::client
