// Makes objects dirty, clean and gone, durably. Part of an ObjectStore; runs on its reactor.
//
// Dirty: before blocks of a clean object are changed its record says which, synchronously; an
// object without a record is dirty anyway. Clean: the data is flushed, the directory entry too,
// unknown sums are made from what the file holds, and only then a record says so. A sync goes along
// with reads but excludes changes, so what it calls clean is what it flushed.
//
// Failed: the kernel says once that it could not write pages, and forgets them. After that no flush
// of the object proves anything, so neither changes nor syncs are answered well while this process
// runs, and the next one has another verifier.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "oss/loop/reactor.h"
#include "oss/store/directory_syncer.h"
#include "oss/store/dirty_objects.h"
#include "oss/store/lease.h"
#include "oss/store/object_cache.h"
#include "oss/store/object_checksums.h"
#include "oss/store/object_state.h"
#include "oss/store/store_io.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class ObjectSyncer {
 public:
  enum class Urgency : uint8_t {
    kNow,
    kNowOfReplica,  // the mark log may take its first record, because other copies can restore that
    kBackground,    // a small object may wait for others that are being flushed, to share a commit
  };
  // Objects up to this size cost less to flush than to commit, so more are cleaned together.
  static constexpr uint64_t kSmallObjectBytes = kMiB;
  static constexpr size_t kChunksKeptMax = 256;  // of one object: beyond, it is cleaned early

  ObjectSyncer(Reactor& reactor, StoreIo& io, DirectorySyncer& directories, DirtyObjects& dirty,
               ObjectChecksums& checksums, ObjectCache& cache)
      : reactor_(reactor),
        io_(io),
        directories_(directories),
        dirty_(dirty),
        checksums_(checksums),
        cache_(cache) {}
  ObjectSyncer(const ObjectSyncer&) = delete;

  Status mayChange(const ObjectState& object, Admission admission);
  // Before the first change to a clean state, or to other blocks of it; also forgets the sums at
  // rest of the chunks [dropFirst, dropEnd), which are among those.
  Task<Status> beginChange(ObjectState& object, Admission admission, BlockRange changed,
                           uint64_t dropFirst = 0, uint64_t dropEnd = 0);
  static void doubtDropped(ObjectState& object, uint64_t dropFirst, uint64_t dropEnd);

  // Returns whether the object exists.
  Task<Result<bool>> sync(ObjectId id, Urgency urgency = Urgency::kNow);
  // As sync(), for an object that is pinned and loaded.
  Task<Status> syncRound(ObjectState& object, Urgency urgency);
  // As syncRound(), for a caller whose lock already excludes changes.
  Task<Status> makeClean(ObjectState& object, Urgency urgency = Urgency::kNow);
  // Flushes only the file's data. The object stays dirty.
  Task<Status> flushData(ObjectState& object);

  // The caller has locked all blocks, and holds `loading` and `flushing`.
  Task<Status> destroyHeld(ObjectState& object);
  // Likewise. Closes the file, and discards what memory has of its contents.
  void unloadHeld(ObjectState& object, ObjectState::Presence presence);

 private:
  static constexpr std::chrono::milliseconds kSharedCommitWait{50};

  static BlockRange changedAtRest(const ObjectState& object, BlockRange changed);
  static BlockSet toMark(const ObjectState& object, BlockRange changed);
  bool fitsLog(const ObjectState& object, const IndexChange& clean);
  Task<Status> flush(ObjectState& object);
  Task<Status> flushInGroup(ObjectState& object);
  Task<Status> flushEntry(ObjectState& object);

  Reactor& reactor_;
  StoreIo& io_;
  DirectorySyncer& directories_;
  DirtyObjects& dirty_;
  ObjectChecksums& checksums_;
  ObjectCache& cache_;
  uint32_t flushingSmall_ = 0;  // objects, in the background
};

}  // namespace trainfs::oss
