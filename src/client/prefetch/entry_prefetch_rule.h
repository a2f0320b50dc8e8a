// Decides when a client fetches a page of a directory instead of looking up one name after another.
// NamesAhead and the simulated clients of test/load both use it. Pure: no clock and no lock.
//
// It is a rent-or-buy rule. Each name that the client uses earns a few entries, and pages never
// exceed what was earned. Sibling directories share that budget: they are usually the classes of
// one dataset. A small first page shows the size of a directory, because cookies are hashes.
// Further pages follow only when the client has used a fair part of the directory, or of earlier
// pages.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "client/base/clock_map.h"
#include "trainfs/types.h"

namespace trainfs::client {

class EntryPrefetchRule {
 public:
  static constexpr uint32_t kProbeEntries = 8, kPageEntriesMax = 1024;
  static constexpr uint32_t kWholeEntriesMax = 128;
  static constexpr size_t kDirectoriesMax = size_t{64} * 1024;
  static constexpr uint32_t kIdleTicks = 60;

  struct Terms {
    uint32_t entriesPerUse;  // the budget
    uint32_t shareToBuy;     // pages start when one in this many entries was used
  };
  // With many clients in a directory, each probably reads a share, and waste adds up at the MDS.
  static constexpr uint32_t kFewClientsMax = 8;
  static constexpr Terms kFewClients{6, 16}, kManyClients{2, 4};
  // A file with data on the MDT takes two requests unless it was prefetched.
  static constexpr Terms kFewClientsWithData{12, 32};

  // The arguments of a readdir request.
  struct Request {
    uint64_t after = 0;
    uint32_t entries = 0;
    bool withData = false;
  };
  // Its reply. The default stands for a failure.
  struct Page {
    size_t entries = 0;
    size_t added = 0;  // that the client did not have before
    uint64_t lastCookie = 0;
    bool end = false;
    bool isRefused = false;  // the client may not list the directory, or not cache its entries
    uint32_t clients = 0;    // DirPage::clients
  };

  // The client had to look up an entry that exists and may be cached. It must answer a returned
  // request with fetched(). `parent` may be kNoInode. `room`: how many entries it can store.
  std::optional<Request> missed(InodeId directory, InodeId parent, size_t room = SIZE_MAX);
  void fetched(InodeId directory, const Page& page);
  // The client has used a prefetched entry for the first time.
  void hit(InodeId directory);
  // A listing continues after this cookie without attributes. Lookups often follow in its order.
  void listedNames(InodeId directory, uint64_t after);
  void wantData(InodeId directory);

  // The client had to look up a name that does not exist, and has `known` entries of the directory.
  // Returns how many entries to request in the hope of getting all, or 0.
  uint32_t missedAbsent(InodeId directory, size_t known);
  // The reply to that request did not have all entries.
  void fetchedPart(InodeId directory, const Page& page);

  // An estimate of how many entries the directory has besides the `known` ones.
  size_t unknownEntries(InodeId directory, size_t known) const;
  // Forgets directories that were not used during kIdleTicks calls.
  void tick();

 private:
  static constexpr uint32_t kMissesLeast = 4, kMissesMost = 1024;

  // How many of the prefetched entries were used.
  struct Yield {
    uint64_t added = 0, hits = 0;
    bool isGood(uint64_t hitsLeast) const { return hits >= hitsLeast && 2 * hits >= added; }
  };
  // One pass of pages over a directory.
  struct Pass {
    uint64_t first = 0, next = 0;  // the cookies after which it began and continues
    uint64_t uses = 0, fetched = 0;
    Yield yield;
  };
  struct Directory {
    InodeId family;
    bool fetching = false, withData = false, wasListed = false;
    bool wasFetched = false;  // a pass has reached the end
    bool isTooLarge = false;  // for one page to show which names are absent
    uint32_t idleTicks = 0;
    uint32_t reserved = 0;                  // of the budget, for the page in flight
    uint32_t misses = 0, missesWanted = 0;  // before the next page
    uint32_t absent = 0, absentWanted = kMissesLeast;
    uint64_t size = 0;  // an estimate; 0: unknown
    Pass pass;
  };
  struct Family {
    bool hasFewClients = false, withData = false;
    uint32_t idleTicks = 0;
    uint64_t uses = 0, spent = 0;
    uint64_t sized = 0, sizes = 0;  // directories with a size, and the sum of those
    Yield yield;

    Terms terms() const;
    uint64_t budget() const;
    std::optional<uint64_t> usualSize() const;
  };

  static uint32_t entriesDue(const Directory& directory, const Family& family);
  static void setSize(Directory& directory, Family& family, uint64_t size);
  Directory& use(InodeId id);

  ClockMap<InodeId, Directory> directories_{kDirectoriesMax};
  ClockMap<InodeId, Family> families_{kDirectoriesMax};  // by the parent of their directories
};

}  // namespace trainfs::client
