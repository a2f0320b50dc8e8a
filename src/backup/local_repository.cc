#include "backup/local_repository.h"

#include <fcntl.h>
#include <sys/random.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <functional>

#include "base/small_file.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/types.h"
#include "tree/failure.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kSpaceReserveName = "/trainfs-reserve";
constexpr size_t kResticIdDigits = 64;

// Visits the entries other than directories. False: some could not be listed.
bool forEachRepositoryFile(const std::string& directory,
                           const std::function<void(const std::filesystem::path&)>& visit) {
  std::error_code error;
  std::filesystem::recursive_directory_iterator entry(directory, error);
  if (error == std::errc::no_such_file_or_directory) return true;
  for (; !error && entry != std::filesystem::end(entry); entry.increment(error))
    if (std::error_code ignored; !entry->is_directory(ignored)) visit(entry->path());
  return !error;
}

bool startsWithResticId(const std::string& name) {
  return std::min(name.size(), name.find_first_not_of("0123456789abcdef")) == kResticIdDigits;
}

}  // namespace

void removeUnfinishedRepository(const std::string& repository) {
  if (access((repository + "/config").c_str(), F_OK) == 0 || errno != ENOENT) return;
  bool isUsed = false;
  for (const char* part : {"/snapshots", "/index", "/data"})
    if (!forEachRepositoryFile(repository + part, [&](const auto&) { isUsed = true; }) || isUsed)
      return;
  forEachRepositoryFile(repository + "/keys", [](const std::filesystem::path& key) {
    if (startsWithResticId(key.filename())) unlink(key.c_str());
  });
}

void removeAbandonedUploads(const std::string& repository) {
  constexpr time_t kIdleSeconds = 600;
  const auto removeIfAbandoned = [](const std::filesystem::path& file) {
    const std::string name = file.filename();
    struct stat status{};
    if (startsWithResticId(name) && name.substr(kResticIdDigits).starts_with("-tmp-") &&
        lstat(file.c_str(), &status) == 0 && std::time(nullptr) - status.st_mtime > kIdleSeconds)
      unlink(file.c_str());
  };
  for (const char* part : {"/data", "/index", "/locks", "/snapshots"})
    forEachRepositoryFile(repository + part, removeIfAbandoned);
}

void removeSnapshotFile(const std::string& repository, const std::string& id) {
  const auto file = repository + "/snapshots/" + id;
  if (unlink(file.c_str()) != 0 && errno != ENOENT) failAt("remove", file);
}

void fillSpaceReserve(const std::string& repository) {
  constexpr uint64_t kStepBytes = 128 * kKiB;
  constexpr uint64_t kReserveBytesMax = 1024 * kMiB;
  uint64_t wantedBytes = kStepBytes;
  forEachRepositoryFile(repository + "/index", [&](const std::filesystem::path& index) {
    if (struct stat status{}; lstat(index.c_str(), &status) == 0) wantedBytes += status.st_size;
  });
  const Descriptor file(open((repository + kSpaceReserveName).c_str(),
                             O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600));
  struct stat status{};
  if (!file || fstat(*file, &status) != 0) return;
  std::string noise(kStepBytes, '\0');  // a file system that compresses would not store zeros
  for (uint64_t bytes = status.st_size; bytes < std::min(wantedBytes, kReserveBytesMax);
       bytes += kStepBytes)
    if (getrandom(noise.data(), noise.size(), 0) < 0 || !writeAll(*file, noise)) return;
}

void freeSpaceReserve(const std::string& repository) {
  unlink((repository + kSpaceReserveName).c_str());
}

}  // namespace trainfs::tfs
