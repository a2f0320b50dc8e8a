#include "backup/destination_notes.h"

#include <fcntl.h>
#include <sys/file.h>

#include <array>

namespace trainfs::tfs {
namespace {

constexpr const char* kDestinationLockName = "lock";
constexpr const char* kDestinationReadersName = "readers";

std::string destinationNoteName(DestinationNotes::Kind kind, const std::string& about) {
  constexpr std::array kPrefixes = {"adopted.", "released.", "jump.",  "attempt.",
                                    "partial.", "prune",     "put-off"};
  return kPrefixes.at(static_cast<size_t>(kind)) + about;
}

Folder openNotesFolder(const Folder& work, const std::string& destination) {
  const auto name = "destination." + destination + ".notes";
  if (mkdirat(work.fd(), name.c_str(), S_IRWXU) != 0 && errno != EEXIST)
    failAt("create", work.pathOf(name));
  return work.open(name);
}

Descriptor openNotesLock(const Folder& folder, const char* name) {
  Descriptor file(openat(folder.fd(), name, O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!file) failAt("open", folder.pathOf(name));
  return file;
}

}  // namespace

DestinationNotes::DestinationNotes(const Folder& work, const std::string& destination)
    : destination_(destination),
      folder_(openNotesFolder(work, destination)),
      lock_(openNotesLock(folder_, kDestinationLockName)),
      readers_(openNotesLock(folder_, kDestinationReadersName)) {}

// close() would release the locks only some time after it returns.
DestinationNotes::~DestinationNotes() {
  flock(*readers_, LOCK_UN);
  unlock();
}

std::optional<int64_t> DestinationNotes::secondsOf(Kind kind) const {
  const auto status = folder_.find(destinationNoteName(kind, ""));
  if (!status) return std::nullopt;
  return status->st_mtim.tv_sec;
}

bool DestinationNotes::has(Kind kind, const std::string& about) const {
  return folder_.find(destinationNoteName(kind, about)).has_value();
}

std::set<std::string> DestinationNotes::all(Kind kind) const {
  const auto prefix = destinationNoteName(kind, "");
  std::set<std::string> found;
  for (const auto& name : folder_.list())
    if (name.starts_with(prefix)) found.insert(name.substr(prefix.size()));
  return found;
}

void DestinationNotes::add(Kind kind, const std::set<std::string>& about) const {
  for (const auto& each : about) {
    const auto name = destinationNoteName(kind, each);
    if (mknodat(folder_.fd(), name.c_str(), S_IFREG | S_IRUSR | S_IWUSR, 0) != 0 && errno != EEXIST)
      failAt("create", folder_.pathOf(name));
  }
  if (!about.empty() && fsync(folder_.fd()) != 0) failAt("sync", folder_.path());
}

void DestinationNotes::remove(Kind kind, const std::string& about) const {
  const auto name = destinationNoteName(kind, about);
  if (unlinkat(folder_.fd(), name.c_str(), 0) != 0 && errno != ENOENT)
    failAt("remove", folder_.pathOf(name));
}

void DestinationNotes::lockShared(const Warn& warn) const {
  unlock();
  if (flock(*lock_, LOCK_SH | LOCK_NB) == 0) return;
  if (errno == EWOULDBLOCK) warn(destination_ + ": waiting while a run removes expired backups");
  if (TEMP_FAILURE_RETRY(flock(*lock_, LOCK_SH)) != 0)
    failAt("lock", folder_.pathOf(kDestinationLockName));
}

void DestinationNotes::lockForReading(const Warn& warn) const {
  lockShared(warn);
  if (TEMP_FAILURE_RETRY(flock(*readers_, LOCK_SH)) != 0)
    failAt("lock", folder_.pathOf(kDestinationReadersName));
}

void DestinationNotes::lockForVerify(const Warn& warn) const {
  lockForReading(warn);
  unlock();
}

bool DestinationNotes::hasReaders() const {
  if (flock(*readers_, LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) failAt("lock", folder_.pathOf(kDestinationReadersName));
    return true;
  }
  flock(*readers_, LOCK_UN);
  return false;
}

bool DestinationNotes::tryLockExclusively() const {
  unlock();
  if (flock(*lock_, LOCK_EX | LOCK_NB) == 0) return true;
  if (errno != EWOULDBLOCK) failAt("lock", folder_.pathOf(kDestinationLockName));
  return false;
}

void DestinationNotes::unlock() const {
  flock(*lock_, LOCK_UN);
}

}  // namespace trainfs::tfs
