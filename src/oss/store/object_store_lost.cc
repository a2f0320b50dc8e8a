// Objects whose data was on a former disk of this OST. Such an object has a placeholder record and
// no file, so a write cannot recreate it with zeros in place of its data. docs/formats/ost.md.
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>

#include "oss/store/object_store.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

bool ObjectStore::isLost(const Object& object) {
  if (object.presence != Object::Presence::kUnknown) return false;
  const auto found = io_.reader().find(object.id);
  return found && found->record.isPlaceholder() && access(pathOf(object.id).c_str(), F_OK) != 0 &&
         errno == ENOENT;
}

Task<Status> ObjectStore::markLost(ObjectId id) {
  const Pin object(cache_, id);
  if (isLost(*object)) co_return Done{};
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  if (!object->missing()) {
    if (object->dirty || object->version != 0 || object->sizeBytes != 0) co_return Done{};
    // An interrupted replacement has created it empty, and the file has grown since.
    if (auto status = co_await destroy(id); !status) co_return status;
  }
  co_await object->loading.acquire();
  const Status status = co_await io_.commit({.kind = IndexChange::Kind::kClean, .object = id});
  object->presence = Object::Presence::kUnknown;
  object->loading.release();
  co_return status;
}

// The placeholder is a valid record of an empty object, so the file is all that is needed.
Task<Status> ObjectStore::resetLost(ObjectId id) {
  const Pin object(cache_, id);
  co_await object->loading.acquire();
  Status status = Done{};
  if (isLost(*object)) status = co_await createEmptyFile(id);
  object->loading.release();
  co_return status;
}

Task<Status> ObjectStore::createEmptyFile(ObjectId id) {
  if (io_.index().givenUp()) co_return Errno(EIO);
  if (const int error = co_await io_.makeDirectories(StoreIo::directoryOf(id)); error != 0)
    co_return Errno(error);
  const std::string path = pathOf(id);
  const int fd = co_await io_.disk().openFile(path, O_RDWR | O_CREAT, 0600);
  if (fd < 0) {
    spdlog::error("{}: cannot create object {}: {}", io_.name(), objectIdHex(id),
                  std::strerror(-fd));
    co_return Errno(-fd);
  }
  close(fd);
  co_return co_await directories_.syncDirectory(StoreIo::directoryOf(id));
}

}  // namespace trainfs::oss
