#include "oss/store/dirty_objects.h"

#include <algorithm>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

void DirtyObjects::setDirty(ObjectState& object) {
  object.dirty = true;
  ++dirtyCount_;
}

// Null: into none.
void DirtyObjects::putInto(std::list<ObjectState*>* queue, ObjectState& object) {
  if (object.queue) object.queue->erase(object.inQueue);
  object.queue = queue;
  if (queue) object.inQueue = queue->insert(queue->end(), &object);
}

void DirtyObjects::noteChanged(ObjectState& object) {
  object.changed = std::chrono::steady_clock::now();
  if (object.cleaning || object.failed || object.queue == &stuck_) return;
  putInto(&waiting_, object);
}

void DirtyObjects::setClean(ObjectState& object) {
  object.cleaningFailures = 0;
  object.changedHere = object.recovered = false;
  object.marked = {};
  object.marks = 0;
  if (!object.dirty) return;
  putInto(nullptr, object);
  --(object.failed ? failedCount_ : dirtyCount_);
  object.dirty = object.failed = false;
}

void DirtyObjects::setFailed(ObjectState& object) {
  object.failed = true;
  --dirtyCount_;
  ++failedCount_;
  putInto(nullptr, object);
  io_.index().disownUnsynced();
  spdlog::critical(
      "{}: object {}: writes may have been lost; modifications and syncs of this object are "
      "refused until it is replaced or repaired, or the server restarts",
      io_.name(), objectIdHex(object.id));
  if (failedCount_ <= limits_.failedObjects || io_.index().givenUp()) return;
  spdlog::critical(
      "{}: more than {} objects lost writes; all modifications are refused until the server "
      "restarts",
      io_.name(), limits_.failedObjects);
  io_.index().giveUp();
}

void DirtyObjects::retryStuck() {
  auto now = std::chrono::steady_clock::now();
  for (auto at = stuck_.begin(); at != stuck_.end();) {
    ObjectState& object = **at++;
    if (object.retryAt <= now) putInto(&waiting_, object);
  }
}

void DirtyObjects::setStuck(ObjectState& object) {
  auto doublings = std::min(object.cleaningFailures++, kRetryDoublingsMax);
  object.retryAt = std::chrono::steady_clock::now() + std::chrono::seconds(1u << doublings);
  putInto(&stuck_, object);
}

std::vector<ObjectId> DirtyObjects::queuedIds() const {
  std::vector<ObjectId> ids;
  for (auto* queue : {&waiting_, &stuck_})
    for (auto* object : *queue) ids.push_back(object->id);
  return ids;
}

}  // namespace trainfs::oss
