// Directory prefetch for tree walks, such as those of du, find, cp -r and os.walk. After two
// subdirectories of one directory were listed, it fetches the first pages of the other directories
// that recent listings have named. Each page that is used allows two more, so the unused pages
// never exceed the used ones by more than a few. Thread-safe; no call waits.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <unordered_map>
#include <vector>

#include "client/cache/coherence.h"
#include "client/prefetch/listing_page.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class WalkAhead {
 public:
  WalkAhead(MdsClient& mds, Inodes& inodes, Coherence& coherence)
      : mds_(mds), inodes_(inodes), coherence_(coherence) {}

  // A process starts to list the directory. Returns its first page if that was prefetched. The
  // caller must check that the directory has not changed since the page was requested.
  std::shared_ptr<PrefetchedListing> beginListing(InodeId directory);
  // This page of a listing has arrived.
  void noteSubdirectories(InodeId directory, const DirPage& page);
  // Drops what has not been used since the last call. Call it every few seconds.
  void dropIdle();

 private:
  static constexpr uint32_t kListedLeast = 2;
  static constexpr size_t kCreditsFirst = 4, kCreditsPerHit = 2;
  static constexpr size_t kPagesMax = 64;  // unused; also the limit of requests in flight
  static constexpr size_t kParentsMax = 128, kSubdirectoriesMax = 1024;

  struct Parent {
    InodeId id;
    std::vector<InodeId> unlisted = {};  // in reverse order of the listing
    uint32_t listed = 0;
    bool isWalked = false, isIdle = false;
  };
  struct Unused {
    std::shared_ptr<PrefetchedListing> listing;
    bool isIdle = false;
  };
  using Parents = std::list<Parent>;

  Parents::iterator find(InodeId directory) REQUIRES(mutex_);
  Parent* moveToFront(InodeId directory) REQUIRES(mutex_);  // null: not known
  void note(InodeId directory, const DirPage& page, bool isPrefetched);
  void prefetch();
  std::shared_ptr<PrefetchedListing> startNext();  // null: none is due

  MdsClient& mds_;
  Inodes& inodes_;
  Coherence& coherence_;
  Mutex mutex_;  // before those of Inodes
  // Those nearest to the walker's position come first.
  Parents parents_ GUARDED_BY(mutex_);
  std::unordered_map<InodeId, Unused> unused_ GUARDED_BY(mutex_);
  size_t credits_ GUARDED_BY(mutex_) = 0, inFlight_ GUARDED_BY(mutex_) = 0;
};

}  // namespace trainfs::client
