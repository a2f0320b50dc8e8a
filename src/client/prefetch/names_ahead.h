// Directory entry prefetch. When lookups miss the entry table, it fetches pages of the directory
// into the table, with their attributes. EntryPrefetchRule decides when and how many. Thread-safe;
// no caller waits for a page.
//
// Where processes open files whose data is on the MDT, the pages carry that data too. It stays
// until it is read, or until it fills its share of memory.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <string>

#include "client/base/striped_mutex.h"
#include "client/base/striped_queue.h"
#include "client/cache/coherence.h"
#include "client/cache/inodes.h"
#include "client/mds/mds_client.h"
#include "client/prefetch/entry_prefetch_rule.h"
#include "client/prefetch/name_census.h"

namespace trainfs::client {

class NamesAhead {
 public:
  NamesAhead(MdsClient& mds, Inodes& inodes, Coherence& coherence)
      : mds_(mds), inodes_(inodes), coherence_(coherence), census_(mds, inodes.entries()) {}

  // The table lacked an entry that exists and may be cached.
  void lookedUp(InodeId directory);
  // The same for a name that does not exist. After a few of these it lists a small directory, so
  // that creating further files there needs no lookup at the MDS. NameCensus takes a held one.
  void lookedUpAbsent(InodeId directory);
  // A lookup has used a prefetched entry for the first time.
  void hit(InodeId directory);
  // A listing continues after this cookie without attributes.
  void listedNames(InodeId directory, uint64_t after);
  // A process has opened a file of that directory whose data is on the MDT.
  void openedOnMdt(InodeId directory);
  // An estimate of how many entries of the directory the table lacks.
  size_t unknownEntries(InodeId directory);
  // Call every few seconds.
  void dropIdle();

 private:
  static constexpr size_t kDataBytesMax = 64 * kMiB;
  static constexpr size_t kUsesPerStripeMax = 256;

  // Each open can report one. They cause no request, so the rule gets them before its next decision.
  struct Use {
    InodeId directory;
    bool wantsData = false;  // otherwise it is a hit
  };

  void note(Use use);
  std::unique_lock<StripedMutex> lockRule();  // and brings it up to date
  void fetched(InodeId id, Instant askedAt, Result<DirPage> page);
  void fetchedWhole(InodeId id, Instant askedAt, const Result<DirPage>& page);
  std::shared_ptr<const std::string> counted(std::string data);

  MdsClient& mds_;
  Inodes& inodes_;
  Coherence& coherence_;
  NameCensus census_;
  StripedQueue<Use> uses_;
  StripedMutex mutex_;  // guards the rule
  EntryPrefetchRule rule_;
  // Of prefetched data that has not been read yet.
  std::shared_ptr<std::atomic<size_t>> dataBytes_ = std::make_shared<std::atomic<size_t>>(0);
};

}  // namespace trainfs::client
