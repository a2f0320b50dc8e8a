// tfs rm: removes trees in pages at the MDS.
#include <cstdio>
#include <filesystem>

#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "snapshot/tree_remove.h"
#include "tfs/cli/command_line.h"
#include "tfs/snapshot/snapshot_commands.h"

namespace trainfs::tfs {
namespace {

struct RemoveRequest {
  bool isRecursive = false, ignoresMissing = false, removesSeals = false;
};

void removeOperand(std::string path, const RemoveRequest& request,
                   const std::function<void(const Failure&)>& report) {
  const bool namesDirectory = path.ends_with('/');
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  const std::string name = std::filesystem::path(path).filename();
  if (name.empty() || name == "." || name == "..")
    throw Failure(EINVAL, "refusing to remove '" + path + "'; name the directory itself");
  struct stat status{};
  if (lstat(path.c_str(), &status) != 0) {
    if (errno == ENOENT && request.ignoresMissing) return;
    failAt("remove", path);
  }
  if (namesDirectory && !S_ISDIR(status.st_mode)) failAt("remove", path, ENOTDIR);
  if (S_ISDIR(status.st_mode) && !request.isRecursive)
    throw Failure(EISDIR, "cannot remove " + path + ": it is a directory; use -r");
  const std::string above = std::filesystem::path(path).parent_path();
  const Folder parent(above.empty() ? "." : above);
  if (parent.stat().st_dev != status.st_dev)
    throw Failure(EBUSY, "cannot remove " + path + ": it is a mount point");
  requireTrainfs(parent);
  if (request.removesSeals) return discardTree(parent, name);
  removeTree(parent, name, report);
}

int runRemove(int argc, char** argv) {
  RemoveRequest request;
  const OptionTable table = {{"recursive", "rR", request.isRecursive},
                             {"force", 'f', request.ignoresMissing},
                             {"unseal", 0, request.removesSeals}};
  auto [exitStatus, paths] = readCommandLine(kRemove, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (paths.empty()) return usageError(kRemove.name, "expected a PATH");
  int code = 0;
  const auto report = [&](const Failure& failure) {
    hideProgress();
    std::fprintf(stderr, "tfs rm: %s\n", printable(failure.what()).c_str());
    if (code == 0) code = failure.code;
  };
  for (const auto& path : paths) {
    try {
      removeOperand(path, request, report);
    } catch (const Failure& failure) {
      report(failure);
    }
  }
  return code;
}

constexpr const char* kRemoveHelp = R"(Usage: tfs rm [-r] [-f] [--unseal] PATH...
Removes files and trees like rm, with your permissions, but has the MDS remove a page of entries
with each request. It never asks, and removes no snapshot without --unseal.

  -r, -R, --recursive   remove directories and all that is below them
  -f, --force           ignore a PATH that does not exist
  --unseal              also remove sealed entries, such as parts of snapshots in lost+found

Example:
  tfs rm -r /mnt/trainfs/scratch/run7
)";

}  // namespace

const Command kRemove = {"rm", "remove large trees quickly", kRemoveHelp, runRemove};

}  // namespace trainfs::tfs
