// Counts the dirty objects, and queues them for the ObjectCleaner. A dirty object is waiting, being
// cleaned, stuck until its next retry, or failed. Part of an ObjectStore; runs on its reactor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <vector>

#include "oss/store/object_state.h"
#include "oss/store/store_io.h"
#include "oss/store/store_limits.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class DirtyObjects {
 public:
  DirtyObjects(StoreIo& io, const ObjectStoreLimits& limits) : io_(io), limits_(limits) {}
  DirtyObjects(const DirtyObjects&) = delete;

  void setDirty(ObjectState& object);
  void noteChanged(ObjectState& object);
  void setClean(ObjectState& object);
  // The disk may have lost writes of the object. With too many such objects, the OST refuses all
  // modifications.
  void setFailed(ObjectState& object);

  size_t count() const { return dirtyCount_; }
  size_t failedCount() const { return failedCount_; }
  bool isFull() const { return dirtyCount_ >= limits_.dirtyObjects; }

  // While cleaning is urgent, it does not wait for objects to become idle.
  bool isUrgent() const { return urgent_; }
  void setUrgent() { urgent_ = true; }
  void endUrgencyIfHalfEmpty() {
    if (dirtyCount_ < limits_.dirtyObjects / 2) urgent_ = false;
  }

  bool hasWaiting() const { return !waiting_.empty(); }
  bool isWaiting(const ObjectState& object) const { return object.queue == &waiting_; }
  ObjectState& oldestWaiting() { return *waiting_.front(); }
  void dequeue(ObjectState& object) { putInto(nullptr, object); }
  void setStuck(ObjectState& object);
  // Queues the stuck objects whose retry is due.
  void retryStuck();
  // The waiting objects, then the stuck ones.
  std::vector<ObjectId> queuedIds() const;

 private:
  // An object that cannot be made clean is tried again after a second, then two, up to 64.
  static constexpr uint32_t kRetryDoublingsMax = 6;

  static void putInto(std::list<ObjectState*>* queue, ObjectState& object);

  StoreIo& io_;
  const ObjectStoreLimits& limits_;
  std::list<ObjectState*> waiting_;  // least recently changed first; not those being cleaned
  std::list<ObjectState*> stuck_;    // dirty, too, but could not be made clean
  size_t dirtyCount_ = 0;            // with those being cleaned, without those that failed
  size_t failedCount_ = 0;
  bool urgent_ = false;
};

}  // namespace trainfs::oss
