// The restic repository of one destination. The functions throw Failure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "backup/policy.h"
#include "process/subprocess.h"

namespace trainfs::tfs {

struct StoredBackup {
  std::string id, className;
  int64_t seconds = 0;  // when its snapshot was begun
  uint64_t files = 0, bytes = 0, addedBytes = 0;
  int64_t order = 0;  // `seconds`, or more if an earlier backup of the class has a later time
};

// A directory of this node that only the caller can enter, and that goes with its contents.
class LocalScratch {
 public:
  explicit LocalScratch(std::string in = "");  // by default in $TMPDIR or /var/tmp
  ~LocalScratch();
  LocalScratch(const LocalScratch&) = delete;
  LocalScratch& operator=(const LocalScratch&) = delete;
  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

class Repository {
 public:
  // Lists its backups, within the destination's timeout. `mayCreate`: if there is none yet.
  Repository(backup::Destination destination, bool mayCreate);

  const std::string& name() const { return destination_.name; }
  const std::vector<StoredBackup>& backups() const { return backups_; }  // oldest first
  // The newest one of the class at or before that time. Without a time, the one made last.
  std::optional<StoredBackup> find(const std::string& className, int64_t seconds = INT64_MAX) const;

  // Stores entries of a directory. Files with the size and mtime that they have in `parent` are not
  // read. An empty class makes a step that only serves as a parent.
  StoredBackup store(const std::string& directory, const std::vector<std::string>& names,
                     const std::string& className, int64_t seconds, const std::string& parent);
  // Removes the class's expired backups, unless another program is using the repository.
  void expire(const backup::BackupClass& of, int64_t now);
  void forget(const std::string& id);

  // `paths` begin with a slash. None: everything.
  void restore(const StoredBackup& backup, const std::vector<std::string>& paths,
               const std::string& target) const;
  void fetch(const StoredBackup& backup, const std::string& path, const std::string& toFile) const;
  // `readsData`: otherwise only the structure is checked.
  void verify(bool readsData) const;

 private:
  Subprocess::Ended run(std::vector<std::string> arguments, const std::string& directory = "/",
                        bool isProbe = false) const;
  std::string require(const char* action, const Subprocess::Ended& ended) const;

  backup::Destination destination_;
  std::vector<StoredBackup> backups_;
};

}  // namespace trainfs::tfs
