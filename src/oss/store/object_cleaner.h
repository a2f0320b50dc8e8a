// Decides when dirty objects are synced without a client's request, and how many at a time.
// Part of an ObjectStore; runs on its reactor.
#pragma once

#include <chrono>
#include <cstdint>

#include "oss/loop/reactor.h"
#include "oss/store/dirty_objects.h"
#include "oss/store/object_cache.h"
#include "oss/store/object_state.h"
#include "oss/store/object_syncer.h"
#include "oss/store/store_io.h"
#include "oss/store/store_limits.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class ObjectCleaner {
 public:
  ObjectCleaner(Reactor& reactor, StoreIo& io, DirtyObjects& dirty, ObjectCache& cache,
                ObjectSyncer& syncer, const ObjectStoreLimits& limits)
      : reactor_(reactor),
        io_(io),
        dirty_(dirty),
        cache_(cache),
        syncer_(syncer),
        limits_(limits) {}
  ObjectCleaner(const ObjectCleaner&) = delete;

  // Cleans what an earlier server left dirty, unless it is known here and so the business of
  // tick().
  Task<Status> cleanLeftover(ObjectId id);
  // To be called about once a second: cleans what was left alone for a while.
  void tick();
  // Cleans all that is dirty now. False: some could not be (logged).
  Task<bool> cleanAll();

  Task<Status> waitForRoom();
  // Starts a flush behind the writer once it has streamed enough.
  void noteStreamed(ObjectState& object, uint64_t bytes);
  // Starts to clean an object whose checksums take too much memory.
  void cleanIfLarge(ObjectState& object);

 private:
  using Instant = std::chrono::steady_clock::time_point;

  static constexpr uint32_t kCleaningMax = 16;
  static constexpr uint32_t kCleaningSmallMax = 128;

  Task<> flushBehind(ObjectState& object);
  void startCleaning();
  Task<> cleanInBackground(ObjectState& object);
  void endCleaning();
  Task<> cleanOne(ObjectId id, Permits& permits);

  Reactor& reactor_;
  StoreIo& io_;
  DirtyObjects& dirty_;
  ObjectCache& cache_;
  ObjectSyncer& syncer_;
  const ObjectStoreLimits& limits_;

  uint32_t cleaning_ = 0;
  Status cleaningError_ = Done{};  // the last one
  // As of the last tick, so that objects become idle in groups that share flushes and commits.
  Instant idleUpTo_ = Instant::min();
  Event cleaned_{reactor_};  // pulses when an object was, or could not be
};

}  // namespace trainfs::oss
