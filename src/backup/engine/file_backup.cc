// The backup of a class's files, from a snapshot that exists only for that purpose.
#include <fcntl.h>

#include <array>
#include <fstream>
#include <unordered_map>

#include "backup/engine/backup_source.h"
#include "backup/manifest.h"
#include "snapshot/tree_clone.h"
#include "snapshot/tree_remove.h"

namespace trainfs::tfs {
namespace {

using backup::ManifestEntry;

bool hasHoles(const Folder& in, const std::string& name, const struct stat& status) {
  constexpr uint64_t kSectorBytes = 512;
  if (status.st_size <= static_cast<off_t>(kBlockBytes)) return false;
  if (status.st_blocks * kSectorBytes >= static_cast<uint64_t>(status.st_size)) return false;
  const Descriptor file(openat(in.fd(), name.c_str(), O_RDONLY | O_CLOEXEC));
  return file && lseek(*file, 0, SEEK_HOLE) < status.st_size;
}

class FileBackup final : public BackupSource {
 public:
  FileBackup(const backup::BackupClass& of, const Folder& work, Warn warn)
      : class_(of.name), work_(work), warn_(std::move(warn)) {}
  ~FileBackup() override {
    try {
      discardTree(work_, class_);
    } catch (const std::exception& error) {
      warn_(error.what());
    }
  }
  FileBackup(const FileBackup&) = delete;
  FileBackup& operator=(const FileBackup&) = delete;

  void clone(const backup::Policy& policy) {
    discardTree(work_, class_);  // of a run that was killed
    const Folder top = work_.makePrivate(class_);
    const Folder source(policy.source);
    std::ofstream manifest(top.procPath(kBackupManifest), std::ios::binary);
    backup::writeManifestHeader(manifest);
    CloneOptions options{.perFile = true};
    options.choose = [&](const std::string& path) {
      using enum CloneOptions::Choice;
      const auto* found = policy.classOf(path);
      return found == nullptr ? kSkip : found->name == class_ ? kTake : kOnlyBelow;
    };
    options.visit = [&](const auto& path, const Folder& in, const auto& name, const Stamp& stamp) {
      using enum ManifestEntry::Kind;
      const auto status = in.stat(name);
      if (!S_ISREG(status.st_mode) && !S_ISDIR(status.st_mode)) return;
      const auto kind = S_ISDIR(status.st_mode)      ? kDirectory
                        : hasHoles(in, name, status) ? kSparseFile
                                                     : kFile;
      const Time mtime{status.st_mtim.tv_sec, static_cast<uint32_t>(status.st_mtim.tv_nsec)};
      const Time ctime{stamp.ctime.first, static_cast<uint32_t>(stamp.ctime.second)};
      backup::writeManifestEntry(
          manifest, {kind, path, stamp.inode, static_cast<uint64_t>(status.st_size), mtime, ctime,
                     layoutTextOf(in, name)});
    };
    cloneTree(source, top.makePrivate(kBackupData, source.stat().st_ino), options);
    manifest.close();
    if (!manifest) failAt("write", top.pathOf(kBackupManifest));
  }

  // restic would skip a file that was changed without a new size or mtime. A first step with
  // another mtime makes it read those.
  StoredBackup storeAt(Repository& repository, int64_t seconds) override {
    const auto previous = repository.find(class_);
    std::string parent = previous ? previous->id : "";
    const auto disguised = previous ? findDisguised(repository, *previous) : std::nullopt;
    if (!disguised) parent.clear();
    if (!disguised || disguised->empty()) return store(repository, class_, seconds, parent);
    try {
      shiftTimes(*disguised, 1);
      parent = store(repository, "", seconds, parent).id;
    } catch (const Failure&) {
      shiftTimes(*disguised, 0);
      throw;
    }
    shiftTimes(*disguised, 0);
    return store(repository, class_, seconds, parent);
  }

 private:
  // By descriptor, because the owner of the source could replace a directory on the way.
  std::string pathOf(const std::string& name) const {
    const auto work = "/proc/" + std::to_string(getpid()) + "/fd/" + std::to_string(work_.fd());
    return joinPath(joinPath(work, class_), name);
  }

  StoredBackup store(Repository& repository, const std::string& className, int64_t seconds,
                     const std::string& parent) const {
    return repository.store(pathOf(""), {kBackupData, kBackupManifest}, className, seconds, parent);
  }

  // Nothing: the previous manifest is unreadable, so everything has to be read.
  std::optional<std::vector<ManifestEntry>> findDisguised(const Repository& repository,
                                                          const StoredBackup& previous) const {
    std::unordered_map<std::string, ManifestEntry> before;
    try {
      const LocalScratch scratch;
      const auto file = joinPath(scratch.path(), kBackupManifest);
      repository.fetch(previous, kBackupManifest, file);
      std::ifstream in(file, std::ios::binary);
      backup::readManifest(in, [&](ManifestEntry entry) {
        entry.layout = {};
        auto path = std::move(entry.path);
        before.emplace(std::move(path), std::move(entry));
      });
    } catch (const std::runtime_error& error) {
      warn_(std::string(error.what()) + "; reading all files again");
      return std::nullopt;
    }
    std::vector<ManifestEntry> disguised;
    std::ifstream in(pathOf(kBackupManifest), std::ios::binary);
    backup::readManifest(in, [&](ManifestEntry now) {
      const auto found = before.find(now.path);
      if (found == before.end() || now.kind == ManifestEntry::Kind::kDirectory) return;
      const auto& old = found->second;
      if (old.sizeBytes == now.sizeBytes && old.mtime == now.mtime &&
          (old.inode != now.inode || old.ctime != now.ctime))
        disguised.push_back(std::move(now));
    });
    return disguised;
  }

  void shiftTimes(const std::vector<ManifestEntry>& files, int64_t seconds) const {
    for (const auto& file : files) {
      const auto path = joinPath(pathOf(kBackupData), file.path);
      const std::array times = {timespec{0, UTIME_OMIT},
                                timespec{file.mtime.seconds - seconds, file.mtime.nanoseconds}};
      if (utimensat(AT_FDCWD, path.c_str(), times.data(), AT_SYMLINK_NOFOLLOW) != 0)
        failAt("set the time of", path);
    }
  }

  const std::string class_;
  const Folder& work_;
  const Warn warn_;
};

}  // namespace

std::unique_ptr<BackupSource> snapshotFiles(const backup::Policy& policy,
                                            const backup::BackupClass& of, const Folder& work,
                                            const Warn& warn) {
  auto files = std::make_unique<FileBackup>(of, work, warn);
  files->clone(policy);
  return files;
}

}  // namespace trainfs::tfs
