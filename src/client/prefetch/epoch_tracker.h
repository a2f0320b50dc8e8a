// Recognises an epoch over small files, in any order, and chooses the files to prefetch. It judges
// a directory together with its siblings, which are usually the classes of one dataset.
//
// A shuffled epoch looks like one rank's share of it until more than half of the files have been
// read. Prefetching starts earlier only if no other client uses the directories. Either way, unread
// data stays below what was read.
// Pure: no clock and no lock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <unordered_map>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::client {

class EpochTracker {
 public:
  static constexpr uint64_t kUnreadBytesMax = 64 * kMiB;  // prefetched and not read yet
  static constexpr uint32_t kFileBytesLeast = 16 * kKiB;  // that a file counts against this
  static constexpr uint64_t kBatchBytes = 4 * kMiB;
  static constexpr size_t kBatchFiles = 64;
  static constexpr size_t kReadsMin = 64;
  static constexpr size_t kFilesMax = 128 * 1024;  // beyond this many, the tracker starts again
  static constexpr uint32_t kIdleTicks = 12;

  struct Read {
    InodeId parent;  // of the directory
    InodeId directory;
    InodeId file;
    uint64_t bytes = 0;
    size_t entries = 0;         // that the directory is known to have
    bool isSoleClient = false;  // no other client uses the directory
    size_t unknownEntries = 0;  // an estimate of its other entries
  };
  struct Source {
    std::function<std::vector<InodeId>(InodeId directory)> list;
    std::function<uint64_t(InodeId file)> bytesOf;  // 0: the file is not to be prefetched
  };

  // A whole file has been read. True: take() may have files of its directory.
  bool note(const Read& read);
  // Returns the next batch of a directory for which note() has just returned true.
  std::vector<InodeId> take(const Read& read, const Source& source);
  // Forgets datasets that were not read during kIdleTicks calls.
  void tick();

 private:
  static constexpr uint32_t kWasRead = 0;
  // Of a rest that is larger than this, prefetching would reach too small a part.
  static constexpr uint64_t kRestBytesMax = 8 * kUnreadBytesMax;
  // A job that needs longer than this for the rest is not waiting for the storage.
  static constexpr size_t kRestTicksMax = kIdleTicks / 2;

  struct Directory {
    size_t entries = 0, unknownEntries = 0, listedEntries = 0;
    bool isShared = false;                        // with other clients
    std::unordered_map<InodeId, uint32_t> files;  // kWasRead, or the bytes that were prefetched
    std::vector<InodeId> candidates;
  };
  struct Dataset {
    size_t entries = 0, unknownEntries = 0, reads = 0;
    size_t sharedEntries = 0;  // in directories that other clients may use
    size_t readsInTick = 0, readsInLastTick = 0;
    uint64_t readBytes = 0, unreadBytes = 0;
    uint32_t idleTicks = 0;
    std::unordered_map<InodeId, Directory> directories;
  };

  static bool isReadAlone(const Dataset& dataset);
  static bool isEpoch(const Dataset& dataset);
  static bool needsListing(const Directory& directory);
  bool hasRoom(const Dataset& dataset) const;

  std::unordered_map<InodeId, Dataset> datasets_;  // by the parent of their directories
  size_t files_ = 0;                               // in `files` and `candidates`
  uint64_t unreadBytes_ = 0;
};

}  // namespace trainfs::client
