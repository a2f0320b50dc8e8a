// A path on a mount, which need not exist, and the walks through the trash below it. For the main
// thread. The functions throw Failure.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "snapshot/entries.h"
#include "trainfs/protocol/trash.h"

namespace trainfs::tfs {

// The absolute path. It follows symlinks as far as the path exists, also those that dangle, but
// never the last component.
std::string resolveRemovedPath(const std::string& path);

// Throws unless the directory is on a mount whose client knows the trash. Returns whether the
// parameter trash is on.
bool checkTrashMount(const Folder& directory);

class TrashPlace {
 public:
  explicit TrashPlace(const std::string& path);

  // The highest directory of the mount, at or above the path, that the user can open.
  const Folder& anchor() const { return directories_.front(); }
  // That one and all such directories below it, from the top down.
  const std::vector<Folder>& directories() const { return directories_; }
  const std::string& path() const { return path_; }  // absolute
  const std::string& relative() const { return relative_; }
  std::string absolute(const std::string& relative) const;
  bool isTrashOn() const { return isTrashOn_; }
  // The nearest of directories() that is excluded from the trash.
  std::optional<std::string> excludedBy() const;

  // Takes all steps of a request, and shows their progress.
  void walk(TrashVerb verb, TrashRequest request,
            const std::function<void(const TrashPage&)>& onPage) const;

 private:
  std::string path_, relative_;
  std::vector<Folder> directories_;
  bool isTrashOn_ = false;
};

// False also if the user cannot look. It does not follow the last component.
bool isExistingPath(const std::string& path);

}  // namespace trainfs::tfs
