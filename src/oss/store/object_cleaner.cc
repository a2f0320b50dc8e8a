#include "oss/store/object_cleaner.h"

#include <algorithm>

#include "base/status_of.h"

namespace trainfs::oss {

// While too much is dirty, changes wait for the cleaner; not for what it cannot clean.
Task<Status> ObjectCleaner::waitForRoom() {
  while (dirty_.isFull()) {
    dirty_.setUrgent();
    startCleaning();
    if (cleaning_ == 0) co_return cleaningError_;
    co_await cleaned_;
  }
  co_return Done{};
}

void ObjectCleaner::noteStreamed(ObjectState& object, uint64_t bytes) {
  object.streamedBytes += bytes;
  if (object.streamedBytes >= limits_.streamedBytes && !object.flushingBehind &&
      cleaning_ < kCleaningMax / 2)
    spawn(flushBehind(object));
}

// Beside further writes, so that the disk is busy before the writer syncs. The object stays dirty.
Task<> ObjectCleaner::flushBehind(ObjectState& object) {
  ++cleaning_;
  {
    ObjectCache::Pin pin(cache_, object);
    object.flushingBehind = true;
    (void)co_await syncer_.flushData(object);  // a failure stays with the object
    object.flushingBehind = false;
  }
  endCleaning();
}

void ObjectCleaner::cleanIfLarge(ObjectState& object) {
  if (object.sums.chunks().size() > ObjectSyncer::kChunksKeptMax && dirty_.isWaiting(object) &&
      cleaning_ < kCleaningMax)
    spawn(cleanInBackground(object));
}

void ObjectCleaner::tick() {
  idleUpTo_ = std::chrono::steady_clock::now() - limits_.idle;
  dirty_.retryStuck();
  startCleaning();
}

void ObjectCleaner::startCleaning() {
  if (io_.index().givenUp()) return;  // nothing can be made clean any more
  dirty_.endUrgencyIfHalfEmpty();
  // Each may open its directory.
  const size_t smallMax =
      std::clamp<size_t>(limits_.descriptors / 8, kCleaningMax, kCleaningSmallMax);
  while (dirty_.hasWaiting()) {
    ObjectState& object = dirty_.oldestWaiting();
    if (cleaning_ >=
        (object.sizeBytes <= ObjectSyncer::kSmallObjectBytes ? smallMax : kCleaningMax))
      break;
    bool due = dirty_.isUrgent() || object.changed <= idleUpTo_;
    if (!due) break;
    spawn(cleanInBackground(object));
  }
}

Task<> ObjectCleaner::cleanInBackground(ObjectState& object) {
  ++cleaning_;
  object.cleaning = true;
  dirty_.dequeue(object);
  {
    ObjectCache::Pin pin(cache_, object);
    Status status = co_await cache_.ensureLoaded(object);
    if (status) status = co_await syncer_.syncRound(object, ObjectSyncer::Urgency::kBackground);
    object.cleaning = false;
    if (!status && object.dirty && !object.failed) {
      cleaningError_ = status;
      dirty_.setStuck(object);
    } else if (object.dirty) {
      dirty_.noteChanged(object);  // again, while it was being cleaned
    }
  }
  endCleaning();
}

void ObjectCleaner::endCleaning() {
  --cleaning_;
  cleaned_.pulse();
  startCleaning();
}

Task<Status> ObjectCleaner::cleanLeftover(ObjectId id) {
  if (cache_.contains(id)) co_return Done{};
  auto existed = co_await syncer_.sync(id);
  co_return statusOf(existed);
}

Task<> ObjectCleaner::cleanOne(ObjectId id, Permits& permits) {
  (void)co_await syncer_.sync(id);  // what fails is logged there, and stays dirty
  permits.release();
}

Task<bool> ObjectCleaner::cleanAll() {
  while (cleaning_ > 0) co_await cleaned_;
  if (io_.index().givenUp()) co_return false;
  const std::vector<ObjectId> ids = dirty_.queuedIds();
  Permits permits(reactor_, kCleaningMax);
  for (auto& id : ids) {
    co_await permits.acquire();
    spawn(cleanOne(id, permits));
  }
  for (uint32_t i = 0; i < kCleaningMax; ++i) co_await permits.acquire();
  co_return dirty_.count() == 0 && dirty_.failedCount() == 0;
}

}  // namespace trainfs::oss
