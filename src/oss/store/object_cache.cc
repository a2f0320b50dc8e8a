#include "oss/store/object_cache.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

ObjectCache::~ObjectCache() {
  for (auto* object : openFiles_) close(object->fd);
}

ObjectState& ObjectCache::stateOf(ObjectId id) {
  auto& slot = objects_[id];
  if (!slot) {
    slot = std::make_unique<ObjectState>(reactor_, id);
    slot->inStates = states_.insert(states_.end(), slot.get());
  } else {
    states_.splice(states_.end(), states_, slot->inStates);
  }
  if (slot->fd >= 0) openFiles_.splice(openFiles_.end(), openFiles_, slot->inOpenFiles);
  return *slot;
}

void ObjectCache::unpin(ObjectState& object) {
  if (--object.pins > 0) return;
  chunksHeld_ += object.sums.chunks().size() - object.chunksCounted;
  object.chunksCounted = object.sums.chunks().size();
  if (object.missing())
    forget(object);
  else
    evict();
}

// Looks at a few of those that were used longest ago; what cannot go now waits behind the others,
// so that it does not hide them. An object with writes that were not flushed keeps its descriptor:
// without one, the kernel may forget that it could not write the object's pages.
void ObjectCache::evict() {
  size_t looks = kEvictScanMax;
  for (auto at = openFiles_.begin();
       openFiles_.size() > limits_.descriptors && at != openFiles_.end() && looks > 0; --looks) {
    ObjectState& object = **at++;
    if (object.pins == 0 && !object.changedHere)
      closeFile(object);
    else
      openFiles_.splice(openFiles_.end(), openFiles_, object.inOpenFiles);
  }
  looks = kEvictScanMax;
  for (auto at = states_.begin();
       (objects_.size() > limits_.objects || chunksHeld_ > limits_.chunks) && at != states_.end() &&
       looks > 0;
       --looks) {
    ObjectState& object = **at++;
    if (object.pins == 0 && !object.dirty)
      forget(object);
    else
      states_.splice(states_.end(), states_, object.inStates);
  }
}

void ObjectCache::forget(ObjectState& object) {
  closeFile(object);
  chunksHeld_ -= object.chunksCounted;
  states_.erase(object.inStates);
  objects_.erase(ObjectId(object.id));
}

void ObjectCache::setFile(ObjectState& object, int fd) {
  object.fd = fd;
  object.inOpenFiles = openFiles_.insert(openFiles_.end(), &object);
}

void ObjectCache::closeFile(ObjectState& object) {
  if (object.fd < 0) return;
  close(object.fd);
  object.fd = -1;
  openFiles_.erase(object.inOpenFiles);
}

Task<Status> ObjectCache::ensureLoaded(ObjectState& object, OnSizeConflict onConflict) {
  const auto isLoaded = [&] {
    return object.fd >= 0 || object.presence == ObjectState::Presence::kMissing;
  };
  Status status = Done{};
  if (!isLoaded()) {
    co_await object.loading.acquire();
    if (!isLoaded()) status = co_await load(object);
    object.loading.release();
  }
  co_return (status && onConflict == OnSizeConflict::kFail) ? checkSize(object) : status;
}

Status ObjectCache::checkSize(const ObjectState& object) const {
  if (!object.conflictingBytes) return Done{};
  spdlog::error("{}: object {} is corrupt: the index records {} bytes, but its file has {}",
                io_.name(), objectIdHex(object.id), object.sizeBytes, *object.conflictingBytes);
  return Errno(EIO);
}

bool ObjectCache::hasFault(ObjectId id, RecordFault fault) const {
  const auto found = recordFaults_.find(id);
  return found != recordFaults_.end() && found->second == fault;
}

Task<Status> ObjectCache::load(ObjectState& object) {
  std::string path = io_.pathOf(object.id);
  int fd = co_await io_.disk().openFile(path, O_RDWR);
  if (fd == -EROFS) {
    // This may be the last copy. Nothing may be written until the target is opened again.
    io_.index().giveUp();
    fd = co_await io_.disk().openFile(path, O_RDONLY);
  }
  object.hasOpenFailed = false;
  if (fd == -ENOENT) {
    auto found = io_.reader().find(object.id);
    if (!found && found.error() == Errno(ENOENT) &&
        object.presence == ObjectState::Presence::kUnknown) {
      object.presence = ObjectState::Presence::kMissing;
      co_return Done{};
    }
    if (found && found->record.isPlaceholder())
      spdlog::error("{}: object {} was lost with the former disk of this OST", io_.name(),
                    objectIdHex(object.id));
    else
      spdlog::error("{}: object {} is in the index, but its file is missing", io_.name(),
                    objectIdHex(object.id));
    co_return Errno(EIO);
  }
  struct stat attributes;
  if (fd < 0 || fstat(fd, &attributes) != 0) {
    int error = fd < 0 ? -fd : errno;
    if (fd >= 0) close(fd);
    object.hasOpenFailed = true;
    spdlog::error("{}: cannot open object {}: {}", io_.name(), objectIdHex(object.id),
                  strerror(error));
    co_return Errno(error == EMFILE || error == ENFILE || error == ENOMEM ? error : EIO);
  }
  if (object.presence == ObjectState::Presence::kUnknown) {
    if (auto status = loadRecord(object, attributes.st_size); !status) {
      close(fd);
      co_return status;
    }
  }
  setFile(object, fd);
  co_return Done{};
}

Status ObjectCache::loadRecord(ObjectState& object, uint64_t fileBytes) {
  auto found = io_.reader().find(object.id);
  if (!found && found.error() != Errno(ENOENT)) return found.error();
  if (!found && mustHaveRecord_ && mustHaveRecord_(object.id)) {
    spdlog::error("{}: object {} has a file, but its record is missing from the index", io_.name(),
                  objectIdHex(object.id));
    recordFaults_[object.id] = RecordFault::kMissing;
    return Errno(EIO);
  }
  if (found && found->record.unverified) {
    spdlog::error(
        "{}: object {} has lost its checksums with a damaged index; if it has no other copy, "
        "restore its file or see --recompute-checksums in trainfs-oss(8)",
        io_.name(), objectIdHex(object.id));
    return Errno(EIO);
  }
  auto changed = markedBlocks(object.id, found ? found->record : ObjectRecord{});
  if (!changed) return changed.error();
  const bool trustsRecord = hasFault(object.id, RecordFault::kWrongFileSize);
  recordFaults_.erase(object.id);
  object.hasRecord = found.ok();
  object.presence = ObjectState::Presence::kHere;
  if (!found) {
    object.sums.doubtAll();
    foundDirty(object, fileBytes);
    return Done{};
  }
  auto& record = found->record;
  uint64_t least = unchangedBytes(record, *changed);
  if (record.dirty ? fileBytes < least : fileBytes != least) {
    recordFaults_[object.id] =
        trustsRecord ? RecordFault::kWrongFileSize : RecordFault::kSizeConflict;
    if (!trustsRecord) object.conflictingBytes = fileBytes;
  }
  object.version = record.version;
  object.atRestBlocks = blocksOf(record.sizeBytes);
  if (record.dirty && !object.conflictingBytes) {
    doubtMarked(object, std::move(*changed));
    foundDirty(object, std::max(fileBytes, least));
    if (object.sizeBytes < record.sizeBytes)
      checksums_.addUnproven(object.id, {object.sizeBytes / kBlockBytes, object.atRestBlocks});
    return Done{};
  }
  object.sizeBytes = record.sizeBytes;
  object.sums.load(0, std::move(found->firstSums), object.sizeBytes);
  return Done{};
}

Result<BlockSet> ObjectCache::markedBlocks(ObjectId id, const ObjectRecord& record) {
  if (!record.dirty) return BlockSet();
  const auto list = io_.reader().sums(id, kDirtyListChunk);
  if (!list) return list.error();
  return changedBlocks(record, *list);
}

void ObjectCache::doubtMarked(ObjectState& object, BlockSet marked) {
  object.sums.clear();
  for (const BlockRange range : marked.ranges()) object.sums.doubt(range);
  object.sums.doubt({object.atRestBlocks});
  object.marked = std::move(marked);
}

// It was being changed when its last server ended: its size, and the sums of what was changed, are
// what the file says.
void ObjectCache::foundDirty(ObjectState& object, uint64_t sizeBytes) {
  object.sizeBytes = sizeBytes;
  object.recovered = true;
  // With a record, too: it may be that of an earlier object, whose name went and came again.
  object.entryUnsynced = true;
  dirty_.setDirty(object);
  dirty_.noteChanged(object);
  if (dirty_.isFull()) dirty_.setUrgent();
}

// The caller is alone with the object.
Task<Status> ObjectCache::create(ObjectState& object) {
  std::string path = io_.pathOf(object.id);
  int fd = co_await io_.disk().openFile(path, O_RDWR | O_CREAT, 0600);
  if (fd == -ENOENT) {
    if (int error = co_await io_.makeDirectories(StoreIo::directoryOf(object.id)); error != 0)
      co_return Errno(error);
    fd = co_await io_.disk().openFile(path, O_RDWR | O_CREAT, 0600);
  }
  if (fd < 0) {
    spdlog::error("{}: cannot create object {}: {}", io_.name(), objectIdHex(object.id),
                  strerror(-fd));
    co_return Errno(-fd);
  }
  created(object, fd);
  co_return Done{};
}

// What the index does not know is mostly not there, and to look for it first would take as long as
// to make it. If this fails, load() and create() find out why.
Task<> ObjectCache::createIfNew(ObjectState& object, Admission admission) {
  co_await object.loading.acquire();
  if (object.presence == ObjectState::Presence::kUnknown && !io_.index().givenUp() &&
      admission.holds() && io_.reader().find(object.id).errnoOrZero() == ENOENT) {
    std::string path = io_.pathOf(object.id);
    int fd = co_await io_.disk().openFile(path, O_RDWR | O_CREAT | O_EXCL, 0600);
    if (fd >= 0) created(object, fd);
  }
  object.loading.release();
}

void ObjectCache::created(ObjectState& object, int fd) {
  object.presence = ObjectState::Presence::kHere;
  object.sizeBytes = 0;
  object.entryUnsynced = object.changedHere = true;
  setFile(object, fd);
  if (object.hasRecord) {
    // An earlier object of that name was destroyed, but its record could not be removed: the
    // change that makes this one must mark it first, and none of the sums in the index counts.
    return object.sums.doubtAll();
  }
  dirty_.setDirty(object);
  dirty_.noteChanged(object);
}

}  // namespace trainfs::oss
