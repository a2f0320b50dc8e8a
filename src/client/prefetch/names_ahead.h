// Directory entry prefetch. After a few lookups in one directory have missed the entry table, it
// fetches pages of the directory into the table, with their attributes. The pages grow with the
// number of misses. Thread-safe; no caller waits for a page.
//
// Where processes open files whose data is on the MDT, the pages carry that data too. It stays
// until it is read, or until it fills its share of memory.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>

#include "client/cache/coherence.h"
#include "client/cache/inodes.h"
#include "client/mds/mds_client.h"

namespace trainfs::client {

class NamesAhead {
 public:
  NamesAhead(MdsClient& mds, Inodes& inodes, Coherence& coherence)
      : mds_(mds), inodes_(inodes), coherence_(coherence) {}

  // The table lacked an entry that exists and may be cached.
  void lookedUp(InodeId directory);
  // The same for a name that does not exist. After a few of these it lists a small directory, so
  // that creating further files there needs no lookup at the MDS.
  void lookedUpAbsent(InodeId directory);
  // A process has opened a file of that directory whose data is on the MDT.
  void openedOnMdt(InodeId directory);
  // Call every few seconds.
  void dropIdle();

 private:
  static constexpr uint32_t kLookupsLeast = 4, kLookupsMost = 1024;  // before each page
  static constexpr uint32_t kPageEntriesFirst = 128, kPageEntriesMax = 1024;
  // Once this many subdirectories of one directory were prefetched, the others start at their first
  // miss. They are probably the classes of a dataset.
  static constexpr uint32_t kSiblingsLeast = 4;
  static constexpr size_t kDirectoriesMax = 64 * 1024;
  static constexpr uint32_t kIdleTicks = 60;  // calls of dropIdle()
  static constexpr size_t kDataBytesMax = 64 * kMiB;

  struct Directory {
    bool fetching = false, withData = false, childrenWithData = false;
    uint32_t idleTicks = 0;
    uint32_t lookups = 0, lookupsWanted = kLookupsLeast;
    uint32_t absent = 0, absentWanted = kLookupsLeast;
    uint32_t pageEntries = kPageEntriesFirst;
    uint32_t prefetchedChildren = 0;
    uint64_t next = 0;  // cookie of the last name fetched
  };
  bool isDue(Directory& directory, InodeId parent);  // needs mutex_
  void fetched(InodeId id, Instant askedAt, Result<DirPage> page);
  void fetchedWhole(InodeId id, Instant askedAt, const Result<DirPage>& page);
  std::shared_ptr<const std::string> counted(std::string data);

  MdsClient& mds_;
  Inodes& inodes_;
  Coherence& coherence_;
  std::mutex mutex_;
  std::unordered_map<InodeId, Directory> directories_;
  // Of prefetched data that has not been read yet.
  std::shared_ptr<std::atomic<size_t>> dataBytes_ = std::make_shared<std::atomic<size_t>>(0);
};

}  // namespace trainfs::client
