// restic restores the files into empty ones that have their layouts already.
#include "backup/restore/staged_backup.h"

#include <fcntl.h>
#include <sys/xattr.h>

#include <array>
#include <cstdio>

#include "base/worker_pool.h"
#include "striping/layout.h"
#include "striping/layout_text.h"
#include "tree/mount_job.h"

namespace trainfs::tfs {
namespace {

// The mtime of an empty file until restic restores it. For other files the size shows that.
constexpr timespec kUnrestoredTime{1, 987'654'321};

// The new file system may have other OSTs.
std::string shapeText(const std::string& layout) {
  return striping::formatLayout(striping::shapeOf(striping::parseLayout(layout).layout));
}

// The new file system may have too few nodes for the code, or too low a feature level.
std::string withoutParity(const std::string& layout) {
  Layout parsed = striping::parseLayout(layout).layout;
  parsed.parity = {};
  return striping::formatLayout(parsed);
}

// The text of an encoded file gives its former shape, with the code as the setting.
bool setLayoutAt(const std::string& path, const std::string& layout) {
  const std::string xattr(striping::kLayoutXattr);
  const auto set = [&](const std::string& text) {
    return lsetxattr(path.c_str(), xattr.c_str(), text.data(), text.size(), 0) == 0;
  };
  return set(layout) || set(shapeText(layout)) || set(withoutParity(layout)) ||
         set(withoutParity(shapeText(layout)));
}

// restic keeps holes only in files that it creates, so those get their layout by a move.
bool moveToLayout(const Folder& parent, const std::string& name, const std::string& layout) {
  if (shapeText(layoutTextOf(parent, name)) == shapeText(layout)) return true;
  const Descriptor file(openat(parent.fd(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  const auto request = std::make_unique<client::MoveJobRequest>();
  request->kind = client::MoveJobKind::kMove;
  const auto moveTo = [&](const std::string& text) {
    return file && request->layout.assign(text) && runMountJob(file, *request).error == 0;
  };
  const std::string shape = shapeText(layout);
  return moveTo(shape) || (withoutParity(shape) != shape && moveTo(withoutParity(shape)));
}

bool isAsStored(const backup::StoredEntry& entry, const struct stat& status) {
  if (entry.isDirectory()) return S_ISDIR(status.st_mode);
  if (entry.kind == backup::ManifestEntry::Kind::kSymlink) return S_ISLNK(status.st_mode);
  if (!entry.isRegular()) return true;
  if (entry.isReleased()) return S_ISREG(status.st_mode) && status.st_size == 0;
  return S_ISREG(status.st_mode) && static_cast<uint64_t>(status.st_size) == entry.sizeBytes &&
         (status.st_mtim.tv_sec != kUnrestoredTime.tv_sec ||
          status.st_mtim.tv_nsec != kUnrestoredTime.tv_nsec);
}

std::string stagedNameOf(const backup::StoredEntry& entry) {
  return entry.parent == backup::kNoEntry ? kBackupData : entry.name;
}

}  // namespace

std::string resticPatternOf(const backup::IncludeRule& rule) {
  using enum backup::IncludeRule::Kind;
  std::string pattern = rule.kind == kInclude ? "/" : "!/";
  for (const char byte : joinPath(kBackupData, rule.path)) {
    if (std::string_view("*?[]\\").find(byte) != std::string_view::npos) pattern += '\\';
    pattern += byte;
  }
  return rule.kind == kExcludeChildren ? pattern + "/*" : pattern;
}

void StagedBackup::createDirectory(backup::EntryId id, std::set<backup::EntryId>& created) const {
  if (id == backup::kNoEntry || !created.insert(id).second) return;
  createDirectory(stored_[id].parent, created);
  const auto path = joinPath(kBackupData, stored_.pathOf(id));
  if (mkdirat(folder_.fd(), path.c_str(), S_IRWXU) != 0) failAt("create", folder_.pathOf(path));
}

void StagedBackup::createEmptyFiles(const std::vector<bool>& isNeeded) {
  std::set<backup::EntryId> created;
  auto queue = WorkerPool::forChanges();
  for (const auto id : stored_.manifests()[index_].entries) {
    const auto& entry = stored_[id];
    if (!isNeeded[id] || entry.kind != backup::ManifestEntry::Kind::kFile) continue;
    createDirectory(entry.parent, created);
    queue.add(
        &stored_[entry.parent], [this, &entry, file = joinPath(kBackupData, stored_.pathOf(id))] {
          if (mknodat(folder_.fd(), file.c_str(), S_IFREG | S_IRUSR | S_IWUSR, 0) != 0)
            failAt("create", folder_.pathOf(file));
          if (!setLayoutAt(folder_.procPath(file), *entry.text)) ++withoutLayout_;
          const std::array times = {kUnrestoredTime, kUnrestoredTime};
          if (entry.sizeBytes == 0 && utimensat(folder_.fd(), file.c_str(), times.data(), 0) != 0)
            failAt("set the time of", folder_.pathOf(file));
        });
  }
  queue.wait();
}

void StagedBackup::addSpecials(backup::EntryId directory, const Folder& folder) {
  std::set<std::string_view> known;
  for (auto id = stored_[directory].firstChild; id != backup::kNoEntry;
       id = stored_[id].nextSibling) {
    known.insert(stored_[id].name);
    if (!stored_[id].isDirectory()) continue;
    if (const auto below = folder.tryOpen(stored_[id].name)) addSpecials(id, *below);
  }
  for (const auto& name : folder.list())
    if (!known.contains(name)) stored_.addSpecial(directory, name);
}

bool StagedBackup::download(const Repository& repository, const StoredBackup& backup,
                            const std::vector<bool>& isNeeded,
                            const std::vector<std::string>& paths) {
  const bool omitsSpecials = stored_.manifests()[index_].version == 1;
  auto rules = backup::includeRules(stored_, index_, isNeeded);
  if (omitsSpecials && paths.empty()) rules.assign(1, backup::IncludeRule());
  if (omitsSpecials)
    for (const auto& path : paths) rules.push_back({.path = path});
  if (rules.empty()) return false;
  std::vector<std::string> patterns;
  patterns.reserve(rules.size());
  for (const auto& rule : rules) patterns.push_back(resticPatternOf(rule));
  if (setsLayouts_) createEmptyFiles(isNeeded);
  const auto errors = repository.restoreMatching(backup, patterns, resticTarget_);
  resticError_ = errors.message;
  const size_t before = stored_.size();
  if (const auto* data = omitsSpecials ? open(root()) : nullptr) addSpecials(root(), *data);
  auto failed = backup::entriesWithErrors(stored_, index_, errors.paths);
  if (!failed)
    throw Failure(EIO, errors.message + "; the manifest does not show what this affects, so " +
                           "name other paths to restore, or use --time to choose an older backup");
  failed_ = *std::move(failed);
  for (const auto id : failed_)
    if (stored_[id].isRegular()) failedInodes_.insert(stored_[id].inode);
  return stored_.size() != before;
}

bool StagedBackup::hasResticFailedOn(backup::EntryId id) const {
  return failed_.contains(id) ||
         (stored_[id].isRegular() && failedInodes_.contains(stored_[id].inode));
}

bool StagedBackup::checkEntry(backup::EntryId id, const Folder& parent) {
  const auto& entry = stored_[id];
  const auto name = stagedNameOf(entry);
  const auto status = parent.find(name);
  if (!status || !isAsStored(entry, *status) || hasResticFailedOn(id)) return false;
  if (!setsLayouts_ || entry.text->empty()) return true;
  if (entry.isDirectory() && !setLayoutAt(parent.procPath(name), *entry.text)) ++withoutLayout_;
  if (entry.kind == backup::ManifestEntry::Kind::kSparseFile &&
      !moveToLayout(parent, name, *entry.text))
    ++withoutLayout_;
  return true;
}

void StagedBackup::checkTree(backup::EntryId id, const Folder& parent,
                             const std::vector<bool>& isNeeded, std::vector<bool>& isIntact) {
  if (isNeeded[id]) isIntact[id] = checkEntry(id, parent);
  if (!stored_[id].isDirectory()) return;
  const auto name = stagedNameOf(stored_[id]);
  const auto status = parent.find(name);
  if (!status || !S_ISDIR(status->st_mode)) return;
  if (geteuid() != 0 && (status->st_mode & S_IRWXU) != S_IRWXU) {
    unlocked_.emplace(id, readAttributes(parent, name, *status));
    if (fchmodat(parent.fd(), name.c_str(), S_IRWXU, 0) != 0)
      failAt("change the mode of", parent.pathOf(name));
  }
  const Folder folder = parent.open(name);
  for (auto child = stored_[id].firstChild; child != backup::kNoEntry;
       child = stored_[child].nextSibling)
    checkTree(child, folder, isNeeded, isIntact);
}

void StagedBackup::check(const std::vector<bool>& isNeeded, std::vector<bool>& isIntact) {
  checkTree(root(), folder_, isNeeded, isIntact);
}

const Folder* StagedBackup::open(backup::EntryId directory) {
  if (directory != openedId_) {
    opened_ = folder_.tryOpen(kBackupData);
    for (const auto& name : backup::namesInPath(stored_.pathOf(directory)))
      if (opened_) opened_ = opened_->tryOpen(name);
    openedId_ = directory;
  }
  return opened_ ? &*opened_ : nullptr;
}

std::optional<EntryAttributes> StagedBackup::attributesOf(backup::EntryId directory) {
  if (const auto at = unlocked_.find(directory); at != unlocked_.end()) return at->second;
  const auto* folder = open(directory);
  if (folder == nullptr) return std::nullopt;
  return readAttributes(*folder, ".", folder->stat());
}

void StagedBackup::move(backup::EntryId id, const Folder& into, const std::string& name) {
  const auto* from = open(stored_[id].parent);
  if (from == nullptr) failAt("create", into.pathOf(name), ENOENT);
  if (renameat(from->fd(), stored_[id].name.c_str(), into.fd(), name.c_str()) != 0)
    failAt("create", into.pathOf(name));
}

}  // namespace trainfs::tfs
