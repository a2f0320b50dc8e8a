// Restores a backup. restic restores the files, into empty ones that have their layouts already.
#include <fcntl.h>
#include <sys/xattr.h>

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <map>

#include "backup/engine/backup_run.h"
#include "backup/engine/backup_source.h"
#include "backup/manifest.h"
#include "base/worker_pool.h"
#include "snapshot/snapshot_directory.h"
#include "striping/layout.h"
#include "striping/layout_text.h"
#include "tree/mount_job.h"

namespace trainfs::tfs {
namespace {

namespace fs = std::filesystem;
using backup::ManifestEntry;

std::vector<std::string> relativePaths(const backup::Policy& policy,
                                       const std::vector<std::string>& wanted) {
  std::vector<std::string> paths;
  for (const auto& word : wanted) {
    auto path = fs::path(word).lexically_normal();
    if (path.is_absolute()) path = path.lexically_relative(policy.source);
    auto text = path.string();
    if (text.ends_with('/')) text.pop_back();
    if (text == ".") return {};
    if (!backup::isPlainRelativePath(text))
      throw Failure(EINVAL, word + " is not below " + policy.source);
    paths.push_back(std::move(text));
  }
  return paths;
}

// The new file system may have other OSTs.
std::string shapeText(const std::string& layout) {
  return striping::formatLayout(striping::shapeOf(striping::parseLayout(layout).layout));
}

bool setLayoutAt(const std::string& path, const std::string& layout) {
  const std::string xattr(striping::kLayoutXattr);
  const auto set = [&](const std::string& text) {
    return lsetxattr(path.c_str(), xattr.c_str(), text.data(), text.size(), 0) == 0;
  };
  return set(layout) || set(shapeText(layout));
}

// restic keeps holes only in files that it creates, so those get their layout by a move.
bool moveTo(const std::string& path, const std::string& layout) {
  const Folder parent(fs::path(path).parent_path());
  const std::string name = fs::path(path).filename();
  if (shapeText(layoutTextOf(parent, name)) == shapeText(layout)) return true;
  const Descriptor file(openat(parent.fd(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  const auto request = std::make_unique<client::MoveJobRequest>();
  request->kind = client::MoveJobKind::kMove;
  if (!file || !request->layout.assign(shapeText(layout))) return false;
  return runMountJob(file, *request).error == 0;
}

class Restoration {
 public:
  Restoration(const Repository& repository, std::vector<std::string> paths, const std::string& into)
      : repository_(repository), paths_(std::move(paths)), into_(into) {}

  // Call it for the oldest backup first.
  void add(const StoredBackup& backup) {
    const LocalScratch scratch;
    const auto file = joinPath(scratch.path(), kBackupManifest);
    repository_.fetch(backup, kBackupManifest, file);
    std::ifstream in(file, std::ios::binary);
    backup::readManifest(in, [&](ManifestEntry entry) {
      const bool isAbove = std::ranges::any_of(
          paths_, [&](auto& path) { return isBelow("/" + path, "/" + entry.path); });
      if (!isWanted(entry.path) && !isAbove) return;
      auto path = entry.path;
      entries_[std::move(path)] = std::move(entry);
    });
    backups_.push_back(backup);
  }

  void run(bool setsLayouts) {
    if (setsLayouts) createEmptyFiles();
    std::vector<std::string> included;
    for (const auto& path : paths_) included.push_back("/" + joinPath(kBackupData, path));
    if (paths_.empty()) included = {std::string("/") + kBackupData};
    for (const auto& backup : backups_) repository_.restore(backup, included, into_);
    for (const auto& path : paths_)
      if (std::error_code error; !fs::exists(fs::symlink_status(pathOf(path), error)))
        throw Failure(ENOENT, path + " is in no backup of that time at " + repository_.name() +
                                  "; see `tfs backup list`, and use --time");
    for (const auto& [path, entry] : entries_) finish(entry, setsLayouts);
  }

  RestoreTotals totals() const { return {backups_, files_, bytes_, withoutLayout_}; }

 private:
  bool isWanted(const std::string& path) const {
    return paths_.empty() ||
           std::ranges::any_of(paths_, [&](auto& top) { return isBelow("/" + path, "/" + top); });
  }
  std::string pathOf(const std::string& path) const {
    return joinPath(joinPath(into_, kBackupData), path);
  }

  // A directory sorts before its entries.
  void createEmptyFiles() {
    auto queue = WorkerPool::forChanges();
    for (const auto& [path, entry] : entries_) {
      if (entry.kind == ManifestEntry::Kind::kDirectory &&
          mkdir(pathOf(path).c_str(), S_IRWXU) != 0)
        failAt("create", pathOf(path));
      if (entry.kind != ManifestEntry::Kind::kFile) continue;
      const auto directory = entries_.find(fs::path(path).parent_path());
      queue.add(directory == entries_.end() ? nullptr : &*directory,
                [this, file = pathOf(path), &layout = entry.layout] {
                  if (mknod(file.c_str(), S_IFREG | S_IRUSR | S_IWUSR, 0) != 0)
                    failAt("create", file);
                  if (!setLayoutAt(file, layout)) ++withoutLayout_;
                });
    }
    queue.wait();
  }

  void finish(const ManifestEntry& entry, bool setsLayouts) {
    const auto path = pathOf(entry.path);
    if (entry.kind == ManifestEntry::Kind::kDirectory) {
      if (setsLayouts && !entry.layout.empty() && !setLayoutAt(path, entry.layout))
        ++withoutLayout_;
      return;
    }
    if (struct stat status{}; lstat(path.c_str(), &status) != 0 ||
                              static_cast<uint64_t>(status.st_size) != entry.sizeBytes)
      throw Failure(EUCLEAN,
                    "the backup lacks " + entry.path + "; use --time to choose an older one");
    if (setsLayouts && entry.kind == ManifestEntry::Kind::kSparseFile &&
        !moveTo(path, entry.layout))
      ++withoutLayout_;
    ++files_;
    bytes_ += entry.sizeBytes;
  }

  const Repository& repository_;
  const std::vector<std::string> paths_;
  const std::string into_;
  std::vector<StoredBackup> backups_;
  std::map<std::string, ManifestEntry> entries_;
  uint64_t files_ = 0, bytes_ = 0;
  std::atomic<uint64_t> withoutLayout_ = 0;
};

std::multimap<int64_t, StoredBackup> chooseBackups(const backup::Policy& policy,
                                                   const Repository& repository,
                                                   const BackupScope& scope, bool wantsAll,
                                                   const Warn& warn) {
  std::multimap<int64_t, StoredBackup> chosen;
  for (const auto& each : policy.classes) {
    if (!isChosen(scope.classes, each.name)) continue;
    if (const auto found = repository.find(each.name, scope.seconds))
      chosen.emplace(found->seconds, *found);
    else if (!each.destinations.empty() && wantsAll)
      warn(repository.name() + " has no backup of the class " + each.name + " from that time");
  }
  if (chosen.empty())
    throw Failure(ENOENT,
                  repository.name() + " has no backup from that time; see `tfs backup list`");
  return chosen;
}

}  // namespace

// Nothing appears in the target before all has been restored and checked.
void restoreBackup(const backup::Policy& policy, const BackupScope& scope,
                   const std::vector<std::string>& wanted, const std::string& into,
                   const Warn& warn, const std::function<void(const RestoreTotals&)>& done) {
  auto paths = relativePaths(policy, wanted);
  const Repository repository = openChosen(policy, scope);
  const auto backups = chooseBackups(policy, repository, scope, wanted.empty(), warn);
  if (mkdir(into.c_str(), S_IRWXU) != 0 && errno != EEXIST) failAt("create", into);
  const Folder target(fs::absolute(into));
  if (!target.list().empty())
    throw Failure(ENOTEMPTY, into + " is not empty; restore into a new directory");
  std::optional<EntryAttributes> attributes;
  {
    const Staging staging(target, ".tfs-restore-");
    Restoration restoration(repository, std::move(paths), staging.folder().path());
    for (const auto& [seconds, backup] : backups) restoration.add(backup);
    restoration.run(mountOf(trainfsMounts(), target.path()) != nullptr);
    const Folder data = staging.folder().open(kBackupData);
    attributes = readAttributes(data, ".", data.stat());
    for (const auto& name : data.list())
      if (renameat(data.fd(), name.c_str(), target.fd(), name.c_str()) != 0)
        failAt("create", target.pathOf(name));
    done(restoration.totals());
  }
  applyAttributes(target, ".", *attributes);
}

}  // namespace trainfs::tfs
