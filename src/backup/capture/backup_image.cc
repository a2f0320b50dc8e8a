#include "backup/capture/backup_image.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include <filesystem>
#include <utility>

#include "backup/capture/released_clone.h"
#include "snapshot/mds_walk.h"
#include "snapshot/tree_remove.h"
#include "tree/file_origin.h"

namespace trainfs::tfs {
namespace {

using backup::ManifestEntry;

constexpr size_t kOpenImageFoldersMax = 64, kListedMissingMax = 1000;
constexpr const char* kUnknownEntriesName = ".tfs-unknown-entries";

std::string substituteNameOf(const std::string& name, uint64_t inode) {
  const auto suffix = ".newer-" + std::to_string(inode);
  return name.substr(0, kNameBytesMax - suffix.size()) + suffix;
}

Time manifestTimeOf(const timespec& time) {
  return {time.tv_sec, static_cast<uint32_t>(time.tv_nsec)};
}

ManifestEntry manifestEntryOf(const struct stat& source) {
  return {.inode = source.st_ino,
          .sizeBytes = static_cast<uint64_t>(source.st_size),
          .mtime = manifestTimeOf(source.st_mtim),
          .ctime = manifestTimeOf(source.st_ctim)};
}

void readFlagsInto(ManifestEntry& entry, int fd, const std::string& shown) {
  fsxattr extended{};
  if (ioctl(fd, FS_IOC_GETFLAGS, &entry.flags) != 0 || ioctl(fd, FS_IOC_FSGETXATTR, &extended) != 0)
    if (errno != ESTALE && errno != ENOENT) failAt("read the flags of", shown);
  entry.project = extended.fsx_projid;
}

bool hasHoles(const Folder& in, const std::string& name, const struct stat& status) {
  constexpr uint64_t kSectorBytes = 512;
  if (status.st_size <= static_cast<off_t>(kBlockBytes)) return false;
  if (status.st_blocks * kSectorBytes >= static_cast<uint64_t>(status.st_size)) return false;
  const Descriptor file(openat(in.fd(), name.c_str(), O_RDONLY | O_CLOEXEC));
  return file && lseek(*file, 0, SEEK_HOLE) < status.st_size;
}

// The source may have changed between its stat and its clone. A clone with data is dirty, so it
// cannot be released before restic reads it.
void describeClone(ManifestEntry& entry, const Folder& in, const std::string& name) {
  using enum ManifestEntry::Kind;
  if (entry.kind == kReleased) return emptyReleasedClone(entry, in, name);  // a further name
  const auto status = in.stat(name);
  entry.sizeBytes = status.st_size;
  entry.mtime = manifestTimeOf(status.st_mtim);
  if (S_ISREG(status.st_mode)) {
    entry.layout = layoutTextOf(in, name);
    if (isReleasedLayout(entry.layout) && takeOriginOfClone(entry, in, name))
      return emptyReleasedClone(entry, in, name);
    entry.kind = hasHoles(in, name, status) ? kSparseFile : kFile;
    return;
  }
  entry.kind = S_ISLNK(status.st_mode) ? kSymlink : kSpecial;
  if (entry.kind != kSymlink) return;
  std::error_code error;
  entry.target = std::filesystem::read_symlink(in.procPath(name), error);
  if (error) failAt("read", in.pathOf(name), error.value());
}

void writeImageFile(const Folder& in, const char* name, const auto& fill) {
  std::ofstream out(in.procPath(name), std::ios::binary);
  fill(out);
  out.close();
  if (!out) failAt("write", in.pathOf(name));
}

}  // namespace

BackupImage::BackupImage(const Folder& work, std::string name, LiveDirectoryPtr source, Time begun,
                         Warn warn)
    : work_(work),
      name_(std::move(name)),
      source_(std::move(source)),
      begun_(begun),
      warn_(std::move(warn)) {
  discardTree(work_, name_);  // of a run that was killed
}

BackupImage::~BackupImage() {
  try {
    pool_.join();
    if (top_) discardTree(work_, name_);
  } catch (const std::exception& error) {
    warn_(error.what());
  }
}

void BackupImage::create() {
  top_.emplace(work_.makePrivate(name_));
  links_.emplace(*top_);
  {
    const MutexLock lock(mutex_);
    manifest_.open(top_->procPath(kBackupManifest), std::ios::binary);
    backup::writeManifestHeader(manifest_, begun_);
  }
  data_ = std::make_shared<Folder>(top_->makePrivate(kBackupData, source_->status.st_ino));
  noteDirectory(*source_, "");
}

BackupImage::Target BackupImage::folderOf(const LiveDirectory& directory) {
  if (!top_) create();
  if (!directory.parent) return {data_, ""};
  const uint64_t inode = directory.status.st_ino;
  if (const auto found = open_.find(inode); found != open_.end())
    return {found->second, directories_.at(inode).path};
  // Placing the directories above it can place it too, if they have changed places.
  const auto above = directories_.contains(inode) ? Target{} : folderOf(*directory.parent);
  FolderPtr folder;
  if (const auto known = directories_.find(inode); known != directories_.end()) {
    const auto entry = findBelow(*data_, known->second.path);
    if (!entry) failAt("open", data_->pathOf(known->second.path), ENOENT);
    folder = std::make_shared<Folder>(entry->directory.open(entry->name));
  } else {
    auto name = directory.name;
    try {
      folder = std::make_shared<Folder>(above.folder->makePrivate(name, inode));
    } catch (const Failure& error) {
      if (error.code != EEXIST) throw;
      name = substituteNameOf(name, inode);
      folder = std::make_shared<Folder>(above.folder->makePrivate(name, inode));
      recordSubstitute(joinPath(above.path, name), inode);
    }
    noteDirectory(directory, joinPath(above.path, name));
  }
  if (open_.size() == kOpenImageFoldersMax) open_.clear();
  return {open_[inode] = folder, directories_.at(inode).path};
}

void BackupImage::noteDirectory(const LiveDirectory& directory, const std::string& path) {
  EntryAttributes attributes{.status = directory.status};
  auto entry = manifestEntryOf(directory.status);
  std::string failure;
  try {
    const auto status = directory.folder.find(".").value_or(directory.status);
    attributes = readAttributes(directory.folder, ".", status);
    entry = manifestEntryOf(status);
    readFlagsInto(entry, directory.folder.fd(), directory.folder.path());
  } catch (const Failure& error) {
    // Without its ACL, the mode could give access to more users.
    attributes.status.st_mode &= ~mode_t{S_IRWXG | S_IRWXO};
    failure = error.message;
  }
  entry.kind = ManifestEntry::Kind::kDirectory;
  entry.path = path;
  entry.layout = attributes.layout;
  record(entry);
  directories_[entry.inode] = {path, std::move(attributes)};
  if (!failure.empty()) recordUnknown(joinPath(path, kUnknownEntriesName), entry.inode, failure);
}

void BackupImage::addFile(std::vector<LiveEntry> names, bool isOptional) {
  const uint64_t inode = names.front().status.st_ino;
  std::vector<Target> targets;
  for (const auto& name : names) targets.push_back(folderOf(*name.in));
  if (!files_.insert(inode).second) return;
  mdts_.insert(InodeId{inode}.birthMdt());
  const void* lane = targets.front().folder.get();
  pool_.add(lane, [this, names = std::move(names), targets = std::move(targets), isOptional] {
    cloneFile(names, targets, isOptional);
  });
}

void BackupImage::cloneFile(const std::vector<LiveEntry>& names, const std::vector<Target>& targets,
                            bool isOptional) {
  const LiveEntry& first = names.front();
  const uint64_t inode = first.status.st_ino;
  auto entry = manifestEntryOf(first.status);
  Descriptor source;  // open until the end, so that the clone needs no further request to open it
  for (size_t i = 0; i < names.size(); ++i) {
    const Target& to = targets[i];
    try {
      if (i == 0 && S_ISREG(first.status.st_mode)) {
        source = Descriptor(openat(first.in->folder.fd(), first.name.c_str(),
                                   O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
        if (struct stat status{}; source && fstat(*source, &status) == 0 && status.st_ino == inode)
          readFlagsInto(entry, *source, first.in->folder.pathOf(first.name));
      }
      const bool isLinked = names.size() > 1 || !isOnSameMdt(inode, names[i].in->status.st_ino);
      bool isThere = false;
      try {
        isThere = cloneName(first, to, names[i].name, isLinked, entry);
      } catch (const Failure& error) {
        if (error.code != EEXIST) throw;
        if (isOptional) continue;
        const auto name = substituteNameOf(names[i].name, inode);
        isThere = cloneName(first, to, name, isLinked, entry);
        if (isThere) recordSubstitute(joinPath(to.path, name), inode);
      }
      if (isThere) continue;
      const MutexLock lock(mutex_);
      return lost_.push_back({inode, first.path()});
    } catch (const Failure& error) {
      recordMissing(joinPath(to.path, names[i].name), inode, error.what());
    }
  }
}

bool BackupImage::cloneName(const LiveEntry& from, const Target& to, const std::string& name,
                            bool isLinked, ManifestEntry& entry) {
  const Folder& in = from.in->folder;
  if (from.status.st_dev != source_->status.st_dev)
    throw Failure(EXDEV, in.pathOf(from.name) + " is another mount, which cannot be cloned");
  if (!(isLinked ? links_->link(in, from.name, from.status, *to.folder, name)
                 : copyEntry(in, from.name, from.status, *to.folder, name, false)))
    return false;
  entry.path = joinPath(to.path, name);
  try {
    describeClone(entry, *to.folder, name);
  } catch (const Failure&) {
    unlinkat(to.folder->fd(), name.c_str(), 0);  // or restic would count the missing file
    throw;
  }
  record(entry);
  return true;
}

void BackupImage::addMissing(const LiveDirectory& in, const std::string& name, uint64_t inode,
                             const std::string& reason) {
  if (files_.insert(inode).second) recordMissing(joinPath(folderOf(in).path, name), inode, reason);
}

void BackupImage::addUnknown(const LiveDirectory& in, const std::string& reason) {
  recordUnknown(joinPath(folderOf(in).path, kUnknownEntriesName), in.status.st_ino, reason);
}

void BackupImage::addUnknownTarget(const LiveEntry& link, const std::string& reason) {
  const uint64_t inode = link.status.st_ino;
  recordUnknown(joinPath(folderOf(*link.in).path, ".tfs-unknown-target-" + std::to_string(inode)),
                inode, reason);
}

// No inode has the complement of another one's number.
void BackupImage::recordUnknown(const std::string& path, uint64_t retried,
                                const std::string& reason) {
  if (files_.insert(~retried).second) recordMissing(path, ~retried, reason);
  const MutexLock lock(mutex_);
  retries_.erase(~retried);
  retries_.insert(retried);
}

void BackupImage::record(const ManifestEntry& entry) {
  const MutexLock lock(mutex_);
  backup::writeManifestEntry(manifest_, entry);
  hasOrigins_ |= entry.kind == ManifestEntry::Kind::kReleased;
}

void BackupImage::recordMissing(const std::string& path, uint64_t inode,
                                const std::string& reason) {
  record({.kind = ManifestEntry::Kind::kMissing, .path = path, .inode = inode});
  const MutexLock lock(mutex_);
  if (missing_.size() < kListedMissingMax) missing_.push_back({path, reason});
  substitutes_.insert(path);
  retries_.insert(inode);
}

void BackupImage::recordSubstitute(const std::string& path, uint64_t inode) {
  const MutexLock lock(mutex_);
  substitutes_.insert(path);
  retries_.insert(inode);
}

std::vector<BackupImage::Lost> BackupImage::settle() {
  pool_.wait();
  const MutexLock lock(mutex_);
  for (const auto& lost : lost_) files_.erase(lost.inode);
  return std::exchange(lost_, {});
}

void BackupImage::finish(const std::string& quotas, bool isDelta, backup::ClassState& next) {
  if (!top_) create();
  links_->finish();
  for (const uint16_t mdt : mdts_) revokeWriteGrants(*top_, mdt);
  for (const auto& [inode, directory] : directories_) {
    pool_.add(&directory, [this, &made = directory] {
      if (made.path.empty()) return applyAttributes(*data_, ".", made.attributes);
      const auto entry = findBelow(*data_, made.path);
      if (!entry) failAt("open", data_->pathOf(made.path), ENOENT);
      applyAttributes(entry->directory, entry->name, made.attributes);
    });
  }
  pool_.wait();
  directories_ = {};
  files_ = {};
  writeImageFile(*top_, kBackupQuotas, [&](std::ostream& out) { out << quotas; });
  if (isDelta)
    writeImageFile(*top_, kBackupRemoved, [&](std::ostream& out) {
      for (const auto& path : removed_) backup::writeRemovedPath(out, path);
    });
  const MutexLock lock(mutex_);
  if (hasOrigins_) backup::markManifestWithOrigins(manifest_);
  manifest_.close();
  if (!manifest_) failAt("write", top_->pathOf(kBackupManifest));
  next.retries = std::move(retries_);
  next.substitutes = std::move(substitutes_);
}

std::string BackupImage::pathOf(const std::string& name) const {
  return work_.procPathForChild(joinPath(name_, name));
}

void BackupImage::readManifest(const std::function<void(ManifestEntry)>& take) const {
  std::ifstream in(pathOf(kBackupManifest), std::ios::binary);
  backup::readManifest(in, take);
}

std::vector<MissingFile> BackupImage::missing() {
  const MutexLock lock(mutex_);
  return missing_;
}

}  // namespace trainfs::tfs
