// tfs project: which project files belong to, and so whose quota they use.
#include <dirent.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>

#include "admin/cluster/mounts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/access/unmounted.h"
#include "tfs/cli/command.h"
#include "tfs/quota/project_options.h"
#include "trainfs/base/descriptor.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

std::string projectError(int code) {
  if (code == ENOTTY) return "the mount's trainfs-client is too old to support projects";
  return std::strerror(code);
}

// A file that the walk has met, through a mount or without one.
struct ProjectVisit {
  const std::string& path;
  unsigned char type;  // DT_*
  unsigned depth;
};

class ProjectWalk {
 public:
  explicit ProjectWalk(const ProjectRequest& request) : request_(request) {}

  int run() {
    TreeWalk walk(
        [this](const Visit& visit) {
          return look({visit.path, visit.type, visit.depth}, [&] { return treatMounted(visit); });
        },
        [this](const std::string& path, int error) { complain(path, error); });
    auto mounts = trainfsMounts();
    for (const std::string& path : request_.paths) {
      expected_ = request_.project;
      if (namesUnmountedFile(path))
        failures_.note(reportingFailures(kProject.name, [&] { return walkUnmounted(path), 0; }));
      else if (mountOf(mounts, path) != nullptr)
        walk.run(path);
      else
        failures_.note(notOnTrainfs(kProject.name, path));
    }
    return failures_.firstError();
  }

 private:
  void complain(const std::string& path, int error) {
    failures_.add(path, error, projectError(error));
  }

  void walkUnmounted(const std::string& word) {
    const auto top = unmounted_.open(word, false);
    const auto visitFile = [&](const std::string& path, const VolumeFile& file, unsigned depth) {
      const ProjectVisit visit{path, static_cast<unsigned char>(IFTODT(file.mode)), depth};
      fsxattr now{};
      now.fsx_projid = file.project;
      if ((file.flags & FS_PROJINHERIT_FL) != 0) now.fsx_xflags = FS_XFLAG_PROJINHERIT;
      const auto store = [&](const fsxattr& wanted) {
        return top.volume.setProject(file.inode, wanted.fsx_projid, inherits(wanted));
      };
      return look(visit, [&] { return treat(visit, now, store); });
    };
    top.volume.walk(top.file, word, visitFile,
                    [this](const std::string& path, int error) { complain(path, error); });
  }

  // True: go into the directory. `treatFile` returns 0 or an errno.
  bool look(const ProjectVisit& visit, const std::function<int()>& treatFile) {
    bool start = visit.depth == 0;
    bool enter = visit.depth < request_.depthMax;
    // As lfs: the list of a directory is that of its entries.
    if (request_.action == ProjectRequest::kList && start && visit.type == DT_DIR && enter)
      return true;
    if (visit.type != DT_DIR && visit.type != DT_REG) {
      // Below the start there may be anything.
      if (start)
        failures_.note(failure(
            kProject.name, "'" + visit.path + "' is neither a file nor a directory", EOPNOTSUPP));
      return false;
    }
    int error = treatFile();
    bool wentAway = !start && error == ENOENT;
    if (error != 0 && !wentAway) complain(visit.path, error);
    return enter && (error == 0 || !start);
  }

  int treatMounted(const Visit& visit) {
    // The project can be read and set only through a descriptor.
    const Descriptor file(
        openat(visit.directory, visit.relative(), O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
    fsxattr now{};
    if (!file || ioctl(*file, FS_IOC_FSGETXATTR, &now) != 0) return errno;
    return treat({visit.path, visit.type, visit.depth}, now, [&](const fsxattr& wanted) {
      return ioctl(*file, FS_IOC_FSSETXATTR, &wanted) == 0 ? 0 : errno;
    });
  }

  int treat(const ProjectVisit& visit, const fsxattr& now,
            const std::function<int(const fsxattr&)>& store) {
    if (request_.action == ProjectRequest::kList) return print(visit, now), 0;
    if (request_.action == ProjectRequest::kCheck) return check(visit, now), 0;
    fsxattr wanted = now;
    if (request_.action == ProjectRequest::kClear) {
      wanted.fsx_xflags &= ~FS_XFLAG_PROJINHERIT;
      if (!request_.keep) wanted.fsx_projid = 0;
    } else {
      if (request_.inherit && visit.type == DT_DIR) wanted.fsx_xflags |= FS_XFLAG_PROJINHERIT;
      wanted.fsx_projid = request_.project.value_or(now.fsx_projid);
    }
    bool same = wanted.fsx_xflags == now.fsx_xflags && wanted.fsx_projid == now.fsx_projid;
    return same ? 0 : store(wanted);
  }

  static bool inherits(const fsxattr& file) {
    return (file.fsx_xflags & FS_XFLAG_PROJINHERIT) != 0;
  }

  void print(const ProjectVisit& visit, const fsxattr& file) {
    hideProgress();
    if (request_.json)
      printJsonLine(
          {{"path", visit.path}, {"project", file.fsx_projid}, {"inherit", inherits(file)}});
    else
      std::printf("%5u %c %s\n", file.fsx_projid, inherits(file) ? 'P' : '-',
                  listedName(visit.path).c_str());
  }

  void check(const ProjectVisit& visit, const fsxattr& file) {
    if (!expected_) expected_ = file.fsx_projid;
    bool flagMissing = visit.type == DT_DIR && !inherits(file);
    bool other = file.fsx_projid != *expected_;
    if (!flagMissing && !other) return;
    hideProgress();
    const auto name = listedName(visit.path);
    const char* path = name.c_str();
    if (request_.json) return print(visit, file);
    if (request_.nul) return static_cast<void>(std::printf("%s%c", path, '\0'));
    if (flagMissing) std::printf("%s - project inheritance flag is not set\n", path);
    if (other)
      std::printf("%s - project identifier is not set (inode=%u, tree=%u)\n", path, file.fsx_projid,
                  *expected_);
  }

  const ProjectRequest& request_;
  std::optional<uint32_t> expected_;  // by kCheck
  UnmountedFiles unmounted_;
  Failures failures_{kProject.name};
};

int runProject(int argc, char** argv) {
  auto request = parseProject(argc, argv);
  if (const auto exitStatus = request.report(kProject)) return *exitStatus;
  return ProjectWalk(request).run();
}

constexpr const char* kProjectHelp =
    R"(Usage: tfs project [-d | -r] [--json] PATH...
       tfs project [-p ID] [-s] [-d | -r] PATH...
       tfs project -c [-p ID] [-d | -r] [-0 | --json] PATH...
       tfs project -C [-k] [-d | -r] PATH...
Lists, sets, checks or clears the project ID of files and directories. A file counts against its
project's quota regardless of its owner. For a directory, the command also covers its direct
entries. The list shows the project ID, the inherit flag (P: new files in the directory inherit its
project) and the path. Without a mount, write PATH as HOST[,HOST...]:/FSNAME/PATH.

  -p, --proj-inherit ID  set the project: a number, or a name from /etc/projid
  -s, --set-inherit, --inherit    set the inherit flag on directories
  -c, --check            list files whose project differs from ID (default: the project of PATH),
                         and directories without the inherit flag
  -0, --print0           print only paths, each followed by a NUL
  -C, --clear            set the project to 0 (none) and clear the inherit flag
  -k, --keep             keep the project and clear only the inherit flag
  -d, --directory        act only on the directory, not on its entries
  -r, --recursive        descend into subdirectories
      --json             print one JSON object per file, one per line

Examples:
  tfs project -srp 1000 /mnt/trainfs/vision      assign existing and new files to project 1000
  tfs setquota -p 1000 -B 10T /mnt/trainfs       limit the project to 10 TiB
  tfs project -cr /mnt/trainfs/vision            list files that are not in the project
)";

}  // namespace

const Command kProject = {"project", "show and set the project ID of files", kProjectHelp,
                          runProject};

}  // namespace trainfs::tfs
