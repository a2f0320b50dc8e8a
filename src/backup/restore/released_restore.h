// Replaces the empty files that restic has restored for released files by files with their origins.
// It keeps memory only for directories, hard links and one round of files.
#pragma once

#include <functional>
#include <iosfwd>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "admin/services/bucket_client.h"
#include "backup/plan/stored_entries.h"
#include "backup_formats/stored_backup.h"
#include "base/worker_pool.h"
#include "snapshot/entries.h"
#include "trainfs/base/mutex.h"

namespace trainfs::tfs {

// Sends a request of the administrator for an inode, and blocks. Thread-safe.
using BucketSender = std::function<BucketReply(InodeId, const FillBucketRequest&)>;

class ReleasedRestore {
 public:
  // These run one at a time, on any thread.
  struct Events {
    std::function<void(backup::EntryId, const backup::StoredOrigin&)> created;
    std::function<void(backup::EntryId, const Failure&)> failed;
  };
  // `data` is the private directory with the tree of the manifest `index`.
  ReleasedRestore(const backup::StoredEntries& stored, uint32_t index, const Folder& data,
                  const BucketSender& send, Events events)
      : stored_(stored), index_(index), data_(data), send_(send), events_(std::move(events)) {}

  // `manifest` is that manifest again. `isWanted` is by EntryId; such a file must be in `data`.
  // Each wanted released file gets one event. Throws Failure.
  void run(std::istream& manifest, const std::vector<bool>& isWanted);

 private:
  struct File {
    backup::EntryId id = backup::kNoEntry;
    backup::StoredOrigin origin;
    EntryAttributes attributes = {};
  };
  using Files = std::vector<File>;
  struct Owner {
    uint32_t uid = 0, gid = 0, mode = 0;
    friend auto operator<=>(const Owner&, const Owner&) = default;
  };
  // The first name of a file with several.
  struct Linked {
    backup::EntryId id = backup::kNoEntry;
    std::optional<backup::StoredOrigin> origin = {};  // once it is complete; without key and ETag
  };

  Folder openDirectory(backup::EntryId directory) const;
  void finishRound();
  // These run on the pool.
  void replace(backup::EntryId directory, Files files);
  bool removeEmptyFile(const Folder& folder, File& file);
  void import(const Folder& folder, Owner owner, uint16_t mdt, Files files);
  void complete(const Folder& folder, const File& file);
  void link(backup::EntryId id);
  void noteFailure(backup::EntryId id, const Failure& error);

  const backup::StoredEntries& stored_;
  const uint32_t index_;
  const Folder& data_;
  const BucketSender& send_;
  const Events events_;
  std::map<backup::EntryId, Files> round_;  // by directory

  Mutex mutex_;
  std::unordered_map<backup::EntryId, timespec> mtimes_ GUARDED_BY(mutex_);  // of directories
  std::unordered_map<uint64_t, Linked> linked_ GUARDED_BY(mutex_);           // by inode
  std::vector<backup::EntryId> furtherNames_ GUARDED_BY(mutex_);
  WorkerPool pool_ = WorkerPool::forChanges();  // last: its tasks use the rest
};

}  // namespace trainfs::tfs
