// Decides which released files to restore before they are read (docs/design/buckets.md). Pure: the
// caller supplies the time and the views. Owned by the MDS event loop.
#pragma once

#include <kj/time.h>

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// A larger file is limited by bandwidth rather than by the latency of a request.
inline constexpr uint64_t kPrefetchedBytesMax = kMiB;

// A position in a walk over the files that are `depth` levels of directories below one directory.
struct PrefetchWalk {
  static constexpr size_t kEntriesPerStep = 256;
  struct Level {
    InodeId directory;
    std::string from;  // the key of its next entry
  };

  std::string bucket;
  bool sealed = false;  // the walk is inside a snapshot
  size_t depth = 0;
  std::vector<Level> levels;  // from the top down; none: the walk has ended
};
struct PrefetchStep {
  PrefetchWalk walk;
  std::vector<InodeId> files;  // small, released, and of the walk's bucket
  size_t entries = 0;          // that it has read
};
// Any thread may call it.
PrefetchStep advancePrefetch(const View& view, PrefetchWalk walk, size_t filesMax);

// Reads of different files earn credit for their directory. If they are spread over several of its
// subdirectories, a directory further up gets a share of it. Walks spend the credit.
class PrefetchPlan {
 public:
  static constexpr size_t kDepths = 3;
  // A scope begins to earn once this many of its entries have had a miss.
  static constexpr size_t kMissesNeeded = 4;
  // A read earns kCreditPerReadLeast files, and one more for every kReadsPerStep reads before it.
  static constexpr size_t kCreditPerReadLeast = 2, kReadsPerStep = 16, kCreditPerReadMax = 32;
  static constexpr size_t kCreditMax = 4096;
  // Entries that a walk may pass over for the price of one file.
  static constexpr size_t kEntriesPerCredit = 16;
  static constexpr size_t kScopesMax = 64 << 10, kRememberedFilesMax = 128 << 10;
  // A scope without a read for this long is dropped, with its credit.
  static constexpr kj::Duration kLifetime = 60 * kj::SECONDS;

  using ScopeId = std::pair<InodeId, size_t>;  // the directory and the depth
  struct Read {
    std::vector<InodeId> path;  // the file, and up to kDepths directories above it
    std::string bucket;
    bool sealed = false;
    bool isMiss = false;  // otherwise the file has been restored already
  };
  struct Turn {
    ScopeId scope;
    PrefetchWalk walk;
    size_t filesMax = 0;
  };

  void noteRead(const Read& read, kj::TimePoint now);
  bool hasCredit() const { return !ready_.empty(); }
  // The scopes take turns. `roomIn` says how many files the queue takes for a bucket. Call
  // endTurn() before the next one.
  std::optional<Turn> nextTurn(const std::function<size_t(const std::string&)>& roomIn,
                               kj::TimePoint now);
  void endTurn(ScopeId id, const PrefetchStep& step);

 private:
  struct Scope {
    PrefetchWalk walk;
    std::vector<InodeId> missed;  // up to kMissesNeeded of its entries
    size_t reads = 0, credit = 0;
    kj::TimePoint readAt = kj::origin<kj::TimePoint>();
    bool isReady = false;  // it is in `ready_`, or has the turn
  };

  bool isFirstRead(InodeId file, kj::TimePoint now);
  Scope* scopeFor(const Read& read, size_t depth);

  std::map<ScopeId, Scope> scopes_;
  std::deque<ScopeId> ready_;
  // Many clients may read one file. The second set is the older one.
  std::array<std::unordered_set<InodeId>, 2> seen_;
  kj::TimePoint agedAt_ = kj::origin<kj::TimePoint>();
};

}  // namespace trainfs::mds
