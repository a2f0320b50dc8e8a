// Finds out which names are free in a directory that this client holds, so that a create or a
// rename there needs no lookup at the MDS. It lists the names in the background, and gives the
// entry table their hashes. Each lookup of an absent name pays for a part of that listing.
// Owned by NamesAhead. Thread-safe; no caller waits for a page.
#pragma once

#include <cstdint>
#include <unordered_map>
#include <vector>

#include "client/cache/entry_table.h"
#include "client/mds/mds_client.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class NameCensus {
 public:
  // Listing this many costs the MDS about as much as one lookup.
  static constexpr uint32_t kNamesPerMiss = 256;
  static constexpr uint32_t kPageNamesMax = 4096;
  // Of one directory, and of all that are being listed.
  static constexpr size_t kNamesMax = size_t{1} << 20;
  static constexpr size_t kDirectoriesMax = 64;

  NameCensus(MdsClient& mds, EntryTable& entries) : mds_(mds), entries_(entries) {}

  // The MDS has said that a name does not exist.
  void missed(InodeId directory) EXCLUDES(mutex_);
  // Call every few seconds.
  void tick() EXCLUDES(mutex_);

 private:
  struct Listing {
    uint64_t census = 0;  // see EntryTable::beginCensus()
    uint64_t cookie = 0;
    uint64_t earned = 0, spent = 0;  // in names
    std::vector<uint32_t> hashes = {};
    bool isFetching = false, isGivenUp = false, isRecent = true;
  };

  void fetched(InodeId directory, const Result<DirPage>& page) EXCLUDES(mutex_);
  bool take(Listing& listing, const DirPage& page) REQUIRES(mutex_);
  std::vector<uint32_t> takeHashes(Listing& listing) REQUIRES(mutex_);

  MdsClient& mds_;
  EntryTable& entries_;
  Mutex mutex_;
  std::unordered_map<InodeId, Listing> listings_ GUARDED_BY(mutex_);
  size_t names_ GUARDED_BY(mutex_) = 0;  // in all listings
};

}  // namespace trainfs::client
