// Has the MDS walk a tree, a page of entries at a time (trainfs/protocol/tree_step.h). The walk
// survives a restart of the client and a failover. The functions throw Failure.
#pragma once

#include <functional>
#include <string>

#include "admin/output/progress.h"
#include "snapshot/entries.h"
#include "trainfs/protocol/tree_step.h"

namespace trainfs::tfs {

struct MdsWalk {
  TreeWork work = TreeWork::kCompare;
  uint8_t options = 0;
  const Folder* source = nullptr;
  const Folder& target;
  std::function<const Folder*()> links = nullptr;  // asked before each step
  ino_t passedOver = 0;
  Time mtime = {};
  // For each entry that the MDS leaves to the caller. The path is relative to the tops.
  std::function<void(const std::string& path)> onSkipped = nullptr;
  Progress* progress = nullptr;
};

struct MdsWalkResult {
  enum class End : uint8_t {
    kComplete,
    // Nothing was done. The feature level is too low, or the MDS cannot or will not work on these
    // directories. Ordinary calls may, or else get the error that explains it.
    kDeclined,
    kGone,  // a top directory has been removed
  };
  End end = End::kComplete;
  TreeTotals totals = {};
  uint8_t released = 0;  // TreeReleased
};

MdsWalkResult walkAtMds(const MdsWalk& walk);

// The directory and the name of a path below `top`. Nothing: that directory is gone.
struct EntryBelow {
  Folder directory;
  std::string name;
};
std::optional<EntryBelow> findBelow(const Folder& top, const std::string& path);

// A call that a restart of the client has interrupted is repeated this often.
inline constexpr int kRestartRetriesMax = 10;

}  // namespace trainfs::tfs
