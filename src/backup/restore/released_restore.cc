#include "backup/restore/released_restore.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <tuple>

#include "snapshot/mds_walk.h"

namespace trainfs::tfs {
namespace {

using backup::EntryId;

// The files of a directory are close together in a manifest, but not adjacent.
constexpr size_t kReleasedPerRound = 32'768;
constexpr uint16_t kMdtOfDirectory = 0xffff;

[[noreturn]] void failOnOtherManifest() {
  throw Failure(EIO, "the manifest has changed during the restore; run `tfs backup verify`");
}

bool haveSameAttributes(const EntryAttributes& one, const EntryAttributes& other) {
  const auto fieldsOf = [](const EntryAttributes& of) {
    return std::tie(of.status.st_mode, of.status.st_uid, of.status.st_gid, of.status.st_mtim.tv_sec,
                    of.status.st_mtim.tv_nsec, of.xattrs);
  };
  return fieldsOf(one) == fieldsOf(other);
}

}  // namespace

// StoredEntries has the released files in the order of their manifest.
void ReleasedRestore::run(std::istream& manifest, const std::vector<bool>& isWanted) {
  const auto& ids = stored_.manifests()[index_].entries;
  const auto isReleased = [&](EntryId id) { return stored_[id].isReleased(); };
  auto next = std::ranges::find_if(ids, isReleased);
  size_t count = 0;
  try {
    backup::readManifest(manifest, [&](backup::ManifestEntry entry) {
      if (entry.kind != backup::ManifestEntry::Kind::kReleased) return;
      if (next == ids.end() || stored_[*next].inode != entry.inode) failOnOtherManifest();
      const EntryId id = *next;
      next = std::find_if(std::next(next), ids.end(), isReleased);
      if (!isWanted[id]) return;
      round_[stored_[id].parent].push_back({id, std::move(entry.origin)});
      if (++count % kReleasedPerRound == 0) finishRound();
    });
  } catch (const Failure&) {
    throw;
  } catch (const std::runtime_error&) {
    failOnOtherManifest();
  }
  if (next != ids.end()) failOnOtherManifest();
  finishRound();

  MutexLock lock(mutex_);
  const auto furtherNames = std::exchange(furtherNames_, {});
  const auto mtimes = std::exchange(mtimes_, {});
  lock.unlock();
  for (const EntryId id : furtherNames)
    pool_.add(&stored_[stored_[id].parent], [this, id] { link(id); });
  pool_.wait();
  for (const auto& each : mtimes) {
    pool_.add(&stored_[each.first], [this, each] {
      const Folder folder = openDirectory(each.first);
      const std::array times = {timespec{0, UTIME_OMIT}, each.second};
      if (futimens(folder.fd(), times.data()) != 0) failAt("set the time of", folder.path());
    });
  }
  pool_.wait();
}

Folder ReleasedRestore::openDirectory(EntryId directory) const {
  const auto path = stored_.pathOf(directory);
  auto entry = findBelow(data_, joinPath(path, "."));
  if (!entry) failAt("open", data_.pathOf(path), ENOENT);
  return std::move(entry->directory);
}

void ReleasedRestore::finishRound() {
  for (auto& [directory, files] : round_) {
    for (size_t at = 0; at < files.size(); at += rpc::bucket::IMPORTS_MAX) {
      const auto first = std::make_move_iterator(files.begin() + at);
      Files part(first, first + std::min<size_t>(files.size() - at, rpc::bucket::IMPORTS_MAX));
      pool_.add(&stored_[directory], [this, in = directory, part = std::move(part)]() mutable {
        replace(in, std::move(part));
      });
    }
  }
  round_.clear();
  pool_.wait();
}

void ReleasedRestore::replace(EntryId directory, Files files) {
  const Folder folder = openDirectory(directory);
  const timespec mtime = folder.stat().st_mtim;
  {
    const MutexLock lock(mutex_);
    mtimes_.try_emplace(directory, mtime);  // the first one is from before all changes
  }
  std::map<Owner, Files> byOwner;
  for (auto& file : files) {
    if (!removeEmptyFile(folder, file)) continue;
    const auto& status = file.attributes.status;
    byOwner[{status.st_uid, status.st_gid, status.st_mode & ACCESSPERMS}].push_back(
        std::move(file));
  }
  // The imports come from another session, and the mount may have buffered its changes.
  if (fsync(folder.fd()) != 0) failAt("sync", folder.path());
  for (auto& [owner, group] : byOwner) import(folder, owner, kMdtOfDirectory, std::move(group));
}

// False: the file needs no import.
bool ReleasedRestore::removeEmptyFile(const Folder& folder, File& file) {
  const auto& entry = stored_[file.id];
  try {
    const auto status = folder.stat(entry.name);
    bool isFirstName = true;
    {
      const MutexLock lock(mutex_);
      isFirstName = !linked_.contains(entry.inode);
      if (isFirstName && status.st_nlink > 1) linked_[entry.inode] = {file.id};
      if (!isFirstName) furtherNames_.push_back(file.id);
    }
    if (!isFirstName) return false;
    file.attributes = readAttributes(folder, entry.name, status);
    if (unlinkat(folder.fd(), entry.name.c_str(), 0) != 0)
      failAt("replace", folder.pathOf(entry.name));
    return true;
  } catch (const Failure& error) {
    noteFailure(file.id, error);
    return false;
  }
}

void ReleasedRestore::import(const Folder& folder, Owner owner, uint16_t mdt, Files files) {
  using Kind = rpc::bucket::ImportOutcome::Kind;
  const BucketReply reply = send_({folder.stat().st_ino}, [&](auto request) {
    auto imports = request.initImportFiles();
    imports.setUid(owner.uid);
    imports.setGid(owner.gid);
    imports.setMode(owner.mode);
    imports.setMdt(mdt);
    auto entries = imports.initEntries(files.size());
    for (size_t i = 0; i < files.size(); ++i) {
      const File& file = files[i];
      entries[i].setName(stored_[file.id].name);
      entries[i].setMtimeSeconds(file.attributes.status.st_mtim.tv_sec);
      entries[i].setExported(file.origin.isExported);
      auto origin = entries[i].initOrigin();
      origin.setBucket(file.origin.bucket);
      origin.setKey(file.origin.key);
      origin.setVersion(file.origin.version);
      origin.setEtag(file.origin.etag);
      origin.setSizeBytes(stored_[file.id].sizeBytes);
    }
  });
  const auto outcomes = reply.get().getOutcomes();
  if (reply.error() != 0 || outcomes.size() != files.size()) {
    const auto error = reply.error() != 0 ? Failure(reply.error(), reply.errorText())
                                          : Failure(EIO, "malformed reply from the MDS");
    for (const auto& file : files) noteFailure(file.id, error);
    return;
  }
  std::map<std::pair<Owner, uint16_t>, Files> again;
  for (size_t i = 0; i < files.size(); ++i) {
    const Kind kind = outcomes[i].getKind();
    const int error = kind == Kind::FAILED ? outcomes[i].getError() : EEXIST;
    if (kind == Kind::CREATED || kind == Kind::UNCHANGED)  // the second after a failover
      complete(folder, files[i]);
    else if (kind == Kind::ELSEWHERE && mdt == kMdtOfDirectory && outcomes[i].getMdt() != mdt)
      again[{owner, outcomes[i].getMdt()}].push_back(std::move(files[i]));
    else if (error == EDQUOT && owner.uid != 0 && geteuid() == 0)  // root has no limit
      again[{Owner(), mdt}].push_back(std::move(files[i]));
    else
      noteFailure(files[i].id, {error, std::strerror(error)});
  }
  for (auto& [how, group] : again) import(folder, how.first, how.second, std::move(group));
}

void ReleasedRestore::complete(const Folder& folder, const File& file) {
  const auto& entry = stored_[file.id];
  try {
    const auto present = readAttributes(folder, entry.name, folder.stat(entry.name));
    if (static_cast<uint64_t>(present.status.st_size) != entry.sizeBytes)
      throw Failure(EIO, "it has a wrong size");
    if (!haveSameAttributes(present, file.attributes))
      applyAttributes(folder, entry.name, file.attributes);
  } catch (const Failure& error) {
    return noteFailure(file.id, error);
  }
  const MutexLock lock(mutex_);
  if (const auto first = linked_.find(entry.inode); first != linked_.end())
    first->second.origin = {.bucket = file.origin.bucket, .version = file.origin.version};
  events_.created(file.id, file.origin);
}

void ReleasedRestore::link(EntryId id) {
  const auto& entry = stored_[id];
  MutexLock lock(mutex_);
  const Linked first = linked_.at(entry.inode);
  lock.unlock();
  try {
    if (!first.origin)
      throw Failure(ENOENT, "it is a hard link of " + stored_.pathOf(first.id) + ", which failed");
    const Folder from = openDirectory(stored_[first.id].parent);
    const Folder into = openDirectory(entry.parent);
    if (unlinkat(into.fd(), entry.name.c_str(), 0) != 0 ||
        linkat(from.fd(), stored_[first.id].name.c_str(), into.fd(), entry.name.c_str(), 0) != 0)
      failAt("create", into.pathOf(entry.name));
  } catch (const Failure& error) {
    return noteFailure(id, error);
  }
  const MutexLock relock(mutex_);
  events_.created(id, *first.origin);
}

void ReleasedRestore::noteFailure(EntryId id, const Failure& error) {
  const MutexLock lock(mutex_);
  events_.failed(id, error);
}

}  // namespace trainfs::tfs
