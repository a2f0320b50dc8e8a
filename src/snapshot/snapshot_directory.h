// DIR/.snapshots, which holds the snapshots of DIR. Names in it that begin with a dot are work in
// progress. The functions throw Failure.
#pragma once

#include <optional>
#include <string>

#include "snapshot/entries.h"

namespace trainfs::tfs {

inline constexpr const char* kUnfinishedPrefix = ".unfinished-";

std::optional<Folder> findSnapshots(const Folder& directory);
Folder ensureSnapshots(const Folder& directory);
// So that the directory can be removed again.
void dropSnapshotsIfEmpty(const Folder& directory);

// A directory that only the caller can enter, and that goes with all that is left in it.
class Staging {
 public:
  Staging(const Folder& parent, const std::string& prefix, std::optional<ino_t> near = std::nullopt)
      : parent_(parent), name_(temporaryName(prefix)), folder_(parent.makePrivate(name_, near)) {}
  ~Staging();
  Staging(const Staging&) = delete;
  Staging& operator=(const Staging&) = delete;

  const std::string& name() const { return name_; }
  const Folder& folder() const { return folder_; }

 private:
  const Folder& parent_;
  const std::string name_;
  const Folder folder_;
};

}  // namespace trainfs::tfs
