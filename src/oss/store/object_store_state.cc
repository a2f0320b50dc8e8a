// What of the objects is in memory and open, and how it comes and goes.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>

#include "base/file_extents.h"
#include "oss/store/object_list.h"
#include "oss/store/object_store.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {
constexpr size_t kEvictScanMax = 64;
constexpr unsigned kInodesPerDirectoryShift = 7;

// What is dirty keeps its descriptor, so there must be more of those.
ObjectStoreLimits usable(ObjectStoreLimits limits) {
  limits.dirtyObjects = std::min(limits.dirtyObjects, limits.descriptors * 3 / 4);
  return limits;
}

}  // namespace

ObjectStore::ObjectStore(Reactor& reactor, ObjectIndex& index, std::string directory,
                         std::string name, const ObjectStoreLimits& limits)
    : reactor_(reactor),
      index_(index),
      reader_(index),
      directory_(std::move(directory)),
      name_(std::move(name)),
      limits_(usable(limits)),
      speculative_(preallocatesSpeculatively(directory_.c_str())),
      cleaned_(reactor),
      scratchPermits_(reactor, kScratchMax) {
  for (uint32_t i = 0; i < kScratchMax; ++i)
    scratch_.push_back(std::make_unique_for_overwrite<std::byte[]>(kPieceBlocks * kBlockBytes));
}

ObjectStore::~ObjectStore() {
  for (auto* object : openFiles_) close(object->fd);
}

// Files of neighbouring inodes, which are mostly made and synced together, share a directory.
uint16_t ObjectStore::directoryOf(ObjectId id) {
  uint64_t group = id.inode.value >> kInodesPerDirectoryShift;
  return static_cast<uint16_t>(blockSum(&group, sizeof group));
}

std::string ObjectStore::directoryPath(uint16_t directory) const {
  return objectDirectory(directory_, directory);
}

std::string ObjectStore::pathOf(ObjectId id) const {
  return directoryPath(directoryOf(id)) + "/" + objectIdHex(id);
}

// Returns an errno, or 0.
Task<int> ObjectStore::makeDirectories(uint16_t directory) {
  return disk_->call([top = directory_ + "/objects", leaf = directoryPath(directory)] {
    for (const auto& path : {top, leaf.substr(0, leaf.rfind('/')), leaf})
      if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) return errno;
    return 0;
  });
}

ObjectStore::Object& ObjectStore::stateOf(ObjectId id) {
  auto& slot = objects_[id];
  if (!slot) {
    slot = std::make_unique<Object>(reactor_, id);
    slot->inStates = states_.insert(states_.end(), slot.get());
  } else {
    states_.splice(states_.end(), states_, slot->inStates);
  }
  if (slot->fd >= 0) openFiles_.splice(openFiles_.end(), openFiles_, slot->inOpenFiles);
  return *slot;
}

void ObjectStore::unpin(Object& object) {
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
void ObjectStore::evict() {
  size_t looks = kEvictScanMax;
  for (auto at = openFiles_.begin();
       openFiles_.size() > limits_.descriptors && at != openFiles_.end() && looks > 0; --looks) {
    Object& object = **at++;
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
    Object& object = **at++;
    if (object.pins == 0 && !object.dirty)
      forget(object);
    else
      states_.splice(states_.end(), states_, object.inStates);
  }
}

void ObjectStore::forget(Object& object) {
  closeFile(object);
  chunksHeld_ -= object.chunksCounted;
  states_.erase(object.inStates);
  objects_.erase(ObjectId(object.id));
}

void ObjectStore::setFile(Object& object, int fd) {
  object.fd = fd;
  object.inOpenFiles = openFiles_.insert(openFiles_.end(), &object);
}

void ObjectStore::closeFile(Object& object) {
  if (object.fd < 0) return;
  close(object.fd);
  object.fd = -1;
  openFiles_.erase(object.inOpenFiles);
}

Task<Status> ObjectStore::ensureLoaded(Object& object, OnSizeConflict onConflict) {
  const auto isLoaded = [&] {
    return object.fd >= 0 || object.presence == Object::Presence::kMissing;
  };
  Status status = Done{};
  if (!isLoaded()) {
    co_await object.loading.acquire();
    if (!isLoaded()) status = co_await load(object);
    object.loading.release();
  }
  co_return status && onConflict == OnSizeConflict::kFail ? checkSize(object) : status;
}

Status ObjectStore::checkSize(const Object& object) const {
  if (!object.conflictingBytes) return Done{};
  spdlog::error("{}: object {} is corrupt: the index records {} bytes, but its file has {}", name_,
                objectIdHex(object.id), object.sizeBytes, *object.conflictingBytes);
  return Errno(EIO);
}

Task<Status> ObjectStore::load(Object& object) {
  std::string path = pathOf(object.id);
  int fd = co_await disk_->openFile(path, O_RDWR);
  if (fd == -EROFS) {
    // This may be the last copy. Nothing may be written until the target is opened again.
    index_.giveUp();
    fd = co_await disk_->openFile(path, O_RDONLY);
  }
  if (fd == -ENOENT) {
    auto found = reader_.find(object.id);
    if (!found && found.error() == Errno(ENOENT) && object.presence == Object::Presence::kUnknown) {
      object.presence = Object::Presence::kMissing;
      co_return Done{};
    }
    if (found && found->record.isPlaceholder())
      spdlog::error("{}: object {} was lost with the former disk of this OST", name_,
                    objectIdHex(object.id));
    else
      spdlog::error("{}: object {} is in the index, but its file is missing", name_,
                    objectIdHex(object.id));
    co_return Errno(EIO);
  }
  struct stat attributes;
  if (fd < 0 || fstat(fd, &attributes) != 0) {
    int error = fd < 0 ? -fd : errno;
    if (fd >= 0) close(fd);
    spdlog::error("{}: cannot open object {}: {}", name_, objectIdHex(object.id), strerror(error));
    co_return Errno(error == EMFILE || error == ENFILE || error == ENOMEM ? error : EIO);
  }
  if (object.presence == Object::Presence::kUnknown) {
    if (auto status = loadRecord(object, attributes.st_size); !status) {
      close(fd);
      co_return status;
    }
  }
  setFile(object, fd);
  co_return Done{};
}

Status ObjectStore::loadRecord(Object& object, uint64_t fileBytes) {
  auto found = reader_.find(object.id);
  if (!found && found.error() != Errno(ENOENT)) return found.error();
  if (!found && mustHaveRecord && mustHaveRecord(object.id)) {
    spdlog::error("{}: object {} has a file, but its record is missing from the index", name_,
                  objectIdHex(object.id));
    recordFaults_[object.id] = RecordFault::kMissing;
    return Errno(EIO);
  }
  if (found && found->record.unverified) {
    spdlog::error(
        "{}: object {} has lost its checksums with a damaged index; if it has no other copy, "
        "restore its file or see --recompute-checksums in trainfs-oss(8)",
        name_, objectIdHex(object.id));
    return Errno(EIO);
  }
  auto changed = markedBlocks(object.id, found ? found->record : ObjectRecord{});
  if (!changed) return changed.error();
  const bool trustsRecord = hasFault(object.id, RecordFault::kWrongFileSize);
  recordFaults_.erase(object.id);
  object.hasRecord = found.ok();
  object.presence = Object::Presence::kHere;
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
      unproven_[object.id].add({object.sizeBytes / kBlockBytes, object.atRestBlocks});
    return Done{};
  }
  object.sizeBytes = record.sizeBytes;
  object.sums.load(0, std::move(found->firstSums), object.sizeBytes);
  return Done{};
}

Result<BlockSet> ObjectStore::markedBlocks(ObjectId id, const ObjectRecord& record) {
  if (!record.dirty) return BlockSet();
  const auto list = reader_.sums(id, kDirtyListChunk);
  if (!list) return list.error();
  return changedBlocks(record, *list);
}

void ObjectStore::doubtMarked(Object& object, BlockSet marked) {
  object.sums.clear();
  for (const BlockRange range : marked.ranges()) object.sums.doubt(range);
  object.sums.doubt({object.atRestBlocks});
  object.marked = std::move(marked);
}

// It was being changed when its last server ended: its size, and the sums of what was changed, are
// what the file says.
void ObjectStore::foundDirty(Object& object, uint64_t sizeBytes) {
  object.sizeBytes = sizeBytes;
  object.recovered = true;
  // With a record, too: it may be that of an earlier object, whose name went and came again.
  object.entryUnsynced = true;
  setDirty(object);
  noteChanged(object);
  if (dirtyCount_ >= limits_.dirtyObjects) urgent_ = true;
}

// The caller is alone with the object.
Task<Status> ObjectStore::create(Object& object) {
  std::string path = pathOf(object.id);
  int fd = co_await disk_->openFile(path, O_RDWR | O_CREAT, 0600);
  if (fd == -ENOENT) {
    if (int error = co_await makeDirectories(directoryOf(object.id)); error != 0)
      co_return Errno(error);
    fd = co_await disk_->openFile(path, O_RDWR | O_CREAT, 0600);
  }
  if (fd < 0) {
    spdlog::error("{}: cannot create object {}: {}", name_, objectIdHex(object.id), strerror(-fd));
    co_return Errno(-fd);
  }
  created(object, fd);
  co_return Done{};
}

// What the index does not know is mostly not there, and to look for it first would take as long as
// to make it. If this fails, load() and create() find out why.
Task<> ObjectStore::createIfNew(Object& object, Admission admission) {
  co_await object.loading.acquire();
  if (object.presence == Object::Presence::kUnknown && !index_.givenUp() && admission.holds() &&
      reader_.find(object.id).errnoOrZero() == ENOENT) {
    std::string path = pathOf(object.id);
    int fd = co_await disk_->openFile(path, O_RDWR | O_CREAT | O_EXCL, 0600);
    if (fd >= 0) created(object, fd);
  }
  object.loading.release();
}

void ObjectStore::created(Object& object, int fd) {
  object.presence = Object::Presence::kHere;
  object.sizeBytes = 0;
  object.entryUnsynced = object.changedHere = true;
  setFile(object, fd);
  if (object.hasRecord) {
    // An earlier object of that name was destroyed, but its record could not be removed: the
    // change that makes this one must mark it first, and none of the sums in the index counts.
    return object.sums.doubtAll();
  }
  setDirty(object);
  noteChanged(object);
}

Status ObjectStore::ensureChunks(Object& object, uint64_t firstBlock, uint64_t endBlock) {
  for (uint64_t chunk = chunkOfBlock(firstBlock); chunk * kChunkBlocks < endBlock; ++chunk) {
    if (object.sums.has(chunk)) continue;
    auto sums = storedSums(object, chunk);
    if (!sums) return sums.error();
    object.sums.load(chunk, std::move(*sums), object.sizeBytes);
  }
  return Done{};
}

// None where the index has nothing, or nothing that counts.
Result<std::vector<uint64_t>> ObjectStore::storedSums(const Object& object, uint64_t chunk) {
  if (!object.hasRecord || (object.sums.allInDoubt() && !object.recovered))
    return std::vector<uint64_t>{};
  if (chunk != 0) return reader_.sums(object.id, chunk);
  auto found = reader_.find(object.id);
  if (!found) return found.error() == Errno(ENOENT) ? Errno(EIO) : found.error();
  return std::move(found->firstSums);
}

}  // namespace trainfs::oss
