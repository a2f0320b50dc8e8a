// The objects that are in memory, and their open files. It loads or creates them, and evicts the
// least recently used. Part of an ObjectStore; runs on its reactor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <unordered_map>
#include <utility>

#include "oss/loop/reactor.h"
#include "oss/store/dirty_objects.h"
#include "oss/store/lease.h"
#include "oss/store/object_checksums.h"
#include "oss/store/object_state.h"
#include "oss/store/store_io.h"
#include "oss/store/store_limits.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

enum class RecordFault : uint8_t {
  kMissing,
  kSizeConflict,
  kWrongFileSize,  // a conflict that the record has won; blocks that the file lacks are corrupt
};

enum class OnSizeConflict : uint8_t { kFail, kLoad };

class ObjectCache {
 public:
  using MustHaveRecord = std::function<bool(const ObjectId&)>;

  // Keeps an object's state and descriptor.
  class Pin {
   public:
    Pin(ObjectCache& cache, ObjectState& object) : cache_(cache), object_(object) {
      ++object_.pins;
    }
    Pin(ObjectCache& cache, ObjectId id) : Pin(cache, cache.stateOf(id)) {}
    Pin(const Pin&) = delete;
    ~Pin() { cache_.unpin(object_); }
    ObjectState* operator->() const { return &object_; }
    ObjectState& operator*() const { return object_; }

   private:
    ObjectCache& cache_;
    ObjectState& object_;
  };

  ObjectCache(Reactor& reactor, StoreIo& io, DirtyObjects& dirty, ObjectChecksums& checksums,
              const ObjectStoreLimits& limits)
      : reactor_(reactor), io_(io), dirty_(dirty), checksums_(checksums), limits_(limits) {}
  ObjectCache(const ObjectCache&) = delete;
  ~ObjectCache();

  // See ObjectStore::setMustHaveRecord().
  void setMustHaveRecord(MustHaveRecord check) { mustHaveRecord_ = std::move(check); }

  bool contains(ObjectId id) const { return objects_.contains(id); }
  size_t openDescriptors() const { return openFiles_.size(); }

  Task<Status> ensureLoaded(ObjectState& object, OnSizeConflict onConflict = OnSizeConflict::kFail);
  Task<Status> create(ObjectState& object);
  Task<> createIfNew(ObjectState& object, Admission admission);
  void closeFile(ObjectState& object);

  // Logs a size conflict, and returns EIO for it.
  Status checkSize(const ObjectState& object) const;
  bool hasFault(ObjectId id, RecordFault fault) const;
  void setFault(ObjectId id, RecordFault fault) { recordFaults_[id] = fault; }
  void clearFault(ObjectId id) { recordFaults_.erase(id); }

  // The steps that load a dirty record. A size conflict defers them until it is resolved.
  Result<BlockSet> markedBlocks(ObjectId id, const ObjectRecord& record);
  static void doubtMarked(ObjectState& object, BlockSet marked);
  void foundDirty(ObjectState& object, uint64_t sizeBytes);

 private:
  static constexpr size_t kEvictScanMax = 64;

  ObjectState& stateOf(ObjectId id);
  void unpin(ObjectState& object);
  void evict();
  void forget(ObjectState& object);
  void setFile(ObjectState& object, int fd);
  Task<Status> load(ObjectState& object);
  Status loadRecord(ObjectState& object, uint64_t fileBytes);
  void created(ObjectState& object, int fd);

  Reactor& reactor_;
  StoreIo& io_;
  DirtyObjects& dirty_;
  ObjectChecksums& checksums_;
  const ObjectStoreLimits& limits_;
  MustHaveRecord mustHaveRecord_;

  std::unordered_map<ObjectId, std::unique_ptr<ObjectState>> objects_;
  std::list<ObjectState*> states_;     // least recently used first
  std::list<ObjectState*> openFiles_;  // likewise
  size_t chunksHeld_ = 0;
  // One entry for each corrupt object. It outlives the object's state.
  std::unordered_map<ObjectId, RecordFault> recordFaults_;
};

}  // namespace trainfs::oss
