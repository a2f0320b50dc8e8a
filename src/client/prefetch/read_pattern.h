// What will be read next of one file, by the offsets of what was: whoever reads, through whichever
// handle. Reads that follow each other are a run. A long run goes on; so do runs of one length at
// equal distances, the records of a strided reader, forward or backward. All else is random. Pure.
//
// Two guesses start earlier, and stop if too much of what was expected stays unread: a program that
// reads the end of a file first wants most of it, and a run will be as long as most others.
#pragma once

#include <array>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::client {

struct Expected {
  FileRange range;
  uint64_t spareBytes = 0;  // of these will not be read, at most: it is not known at which end
};

class ReadPattern {
 public:
  struct Reach {
    uint64_t sequentialBytes = 0;  // beyond the end of a run
    uint64_t stridedBytes = 0;     // of records, all together
    bool readerCaches = false;     // it will not request again what it has read
    bool again = false;            // what was returned for this run before may be missing
    uint64_t fileBytes = INT64_MAX;
  };
  // Returns what is worth reading now, and was not before: the more, the longer the pattern has
  // held. It may be beyond the file's end.
  std::vector<Expected> note(FileRange read, Reach reach);
  // True if note() would add the range to a run, and so may read ahead of it.
  bool continuesRun(FileRange range) const;
  // The end of the file was read first, as for the index of an archive. Runs then skip small gaps.
  bool isEndFirst() const { return endFirst_; }
  // Drops the runs that have not grown since the last call. False: none is left.
  bool dropIdle();

 private:
  struct Run {
    int64_t begin = 0, end = 0;
    int64_t aheadTo = 0;
    int64_t recordsAhead = 0;
    bool blurred = false;  // its records, or their distances, are not whole pages
    uint64_t usedAt = 0;   // 0: there is none
    int64_t bytes() const { return end - begin; }
  };
  Run* extend(const Run& read);
  bool adjoins(const Run& run, const Run& read) const;
  void replace(Run& run, const Run& with);
  int64_t aheadEnd(const Run& run, const Reach& reach) const;
  int64_t guessedEnd(const Run& run, const Reach& reach) const;
  int64_t usualBytesBeside(const Run& run) const;
  int64_t unreadBytesOf(const Run& run) const;
  const Run* recordAt(int64_t begin, int64_t bytes) const;
  std::vector<Expected> recordsAfter(Run& run, int64_t bytesMax) const;

  std::array<Run, 32> runs_;  // those used last: enough for eight strided readers
  uint64_t reads_ = 0, readsAtDrop_ = 0;
  int64_t fileBytes_ = 0, readBytes_ = 0;
  int64_t lostBytes_ = 0;  // were expected of runs that are gone, and not read
  bool endFirst_ = false;
};

}  // namespace trainfs::client
