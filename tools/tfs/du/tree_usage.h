// Measures a tree: from directory totals where the caller gets them, and otherwise by a walk with
// the same result. Belongs to one thread.
#pragma once

#include <sys/stat.h>

#include <functional>
#include <optional>
#include <string>
#include <unordered_set>

#include "tfs/cli/command.h"
#include "trainfs/protocol/directory_totals.h"

namespace trainfs::tfs {

class DirectoryReader;

struct MeasuredUsage {
  DirectoryTotals totals = {};  // a walk does not find `replicatedBytes` and `inUse`
  bool isFromTotals = false;
  bool isCurrent = true;   // see TotalsReport
  bool isComplete = true;  // false: some entry could not be read

  bool isSettled() const { return isCurrent && isComplete && totals.inUse == 0; }
  void add(const MeasuredUsage& part);
};

class TreeUsage {
 public:
  struct Options {
    uint64_t depthMax = 0;  // of the entries to list
    bool listsFiles = false;
    bool usesTotals = true;
  };
  // Gets a directory after the entries in it.
  using List = std::function<void(const std::string& path, const MeasuredUsage& usage)>;
  TreeUsage(const Options& options, Failures& failures, List list);

  // For one tree. `status` is from lstat().
  MeasuredUsage measure(const std::string& path, const struct stat& status);

 private:
  struct Place {
    int directory;
    const char* name;
    std::string path;
    uint64_t depth = 0;
    std::optional<bool> isCurrent = {};  // of the nearest totals above it
  };

  MeasuredUsage visit(const Place& place, const struct stat& status);
  MeasuredUsage visitDirectory(const Place& place, const struct stat& status);
  MeasuredUsage visitEntries(DirectoryReader& reader, const Place& place, bool needsFiles);
  std::optional<MeasuredUsage> readTotals(int directory, const Place& place);
  bool isCountedHere(int directory, const struct stat& file);

  Options options_;
  Failures& failures_;
  const List list_;
  dev_t device_ = 0;
  std::unordered_set<uint64_t> countedLinks_;  // inodes with several names
};

}  // namespace trainfs::tfs
