// What restic reads for one backup: clones of the entries, and their manifest. It lives in the work
// directory, and goes with this object. One thread calls it. The functions throw Failure.
#pragma once

#include <fstream>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "backup/backup_source.h"
#include "backup/capture/source_tree.h"
#include "backup_formats/class_state.h"
#include "backup_formats/manifest.h"
#include "base/worker_pool.h"
#include "snapshot/entry_clone.h"

namespace trainfs::tfs {

class BackupImage {
 public:
  BackupImage(const Folder& work, std::string name, LiveDirectoryPtr source, Time begun, Warn warn);
  ~BackupImage();
  BackupImage(const BackupImage&) = delete;
  BackupImage& operator=(const BackupImage&) = delete;

  bool isEmpty() const { return !top_ && removed_.empty(); }
  bool hasFile(uint64_t inode) const { return files_.contains(inode); }

  // An inode is added once, below the place that its directory has in the image. If another one has
  // got its name earlier in the run, it gets a substitute name.
  void addDirectory(const LiveDirectory& directory) { folderOf(directory); }
  // `names` are all those of one file. `isOptional`: it is left out rather than renamed.
  void addFile(std::vector<LiveEntry> names, bool isOptional);
  void addMissing(const LiveDirectory& in, const std::string& name, uint64_t inode,
                  const std::string& reason);
  // Entries of the directory may be missing, but their names are not known.
  void addUnknown(const LiveDirectory& in, const std::string& reason);
  // What the symlink leads to may be missing. The next run follows it again.
  void addUnknownTarget(const LiveEntry& link, const std::string& reason);
  void addRemoved(const std::string& path) { removed_.insert(path); }

  // A file that had left its name when its turn came.
  struct Lost {
    uint64_t inode = 0;
    std::string path;
  };
  // Waits for the clones. The image does not have the files that it returns.
  std::vector<Lost> settle();
  // Makes it ready for restic, and adds to the state what the next run has to repeat.
  void finish(const std::string& quotas, bool isDelta, backup::ClassState& next);

  // ---- after finish() ----
  // By descriptor, because the owner of the source could replace a directory on the way.
  std::string pathOf(const std::string& name) const;
  void readManifest(const std::function<void(backup::ManifestEntry)>& take) const;
  std::vector<MissingFile> missing();  // the first 1,000

 private:
  struct Directory {
    std::string path;
    EntryAttributes attributes;
  };
  using FolderPtr = std::shared_ptr<const Folder>;
  struct Target {
    FolderPtr folder;
    std::string path;
  };

  void create();
  Target folderOf(const LiveDirectory& directory);
  void noteDirectory(const LiveDirectory& directory, const std::string& path);
  // These two run on the pool.
  void cloneFile(const std::vector<LiveEntry>& names, const std::vector<Target>& targets,
                 bool isOptional);
  // False: the file has left its name. All its names share `entry`.
  bool cloneName(const LiveEntry& from, const Target& to, const std::string& name, bool isLinked,
                 backup::ManifestEntry& entry);
  void record(const backup::ManifestEntry& entry);
  void recordMissing(const std::string& path, uint64_t inode, const std::string& reason);
  // `path` stands for what is missing, and the next run visits the inode `retried`.
  void recordUnknown(const std::string& path, uint64_t retried, const std::string& reason);
  void recordSubstitute(const std::string& path, uint64_t inode);

  const Folder& work_;
  const std::string name_;
  const LiveDirectoryPtr source_;
  const Time begun_;
  const Warn warn_;
  std::optional<Folder> top_;
  FolderPtr data_;
  std::optional<LinkedClones> links_;
  std::unordered_map<uint64_t, Directory> directories_;
  std::unordered_map<uint64_t, FolderPtr> open_;  // some of them
  std::unordered_set<uint64_t> files_;
  std::set<std::string> removed_;
  std::set<uint16_t> mdts_;

  Mutex mutex_;
  std::ofstream manifest_ GUARDED_BY(mutex_);
  bool hasOrigins_ GUARDED_BY(mutex_) = false;
  std::vector<Lost> lost_ GUARDED_BY(mutex_);
  std::vector<MissingFile> missing_ GUARDED_BY(mutex_);
  std::set<uint64_t> retries_ GUARDED_BY(mutex_);
  std::set<std::string> substitutes_ GUARDED_BY(mutex_);
  WorkerPool pool_ = WorkerPool::forChanges();
};

}  // namespace trainfs::tfs
