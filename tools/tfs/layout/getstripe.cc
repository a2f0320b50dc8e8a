// tfs getstripe: how files are laid out, and what new files in a directory get.
#include <dirent.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>

#include "admin/cluster/mount_attributes.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/access/cluster_cache.h"
#include "tfs/cli/command.h"
#include "tfs/layout/getstripe_options.h"
#include "tree/layout_xattr.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kGetstripeName = "getstripe";

class Getstripe {
 public:
  explicit Getstripe(const GetstripeRequest& request) : request_(request) {}

  int run() {
    TreeWalk walk([this](const Visit& visit) { return look(visit); },
                  [this](const std::string& path, int error) { fail(path, error); });
    for (const std::string& path : request_.paths) {
      named_ = &path;
      walk.run(isLinkToFollow(path) ? path + "/" : path);
    }
    hideProgress();
    if (request_.json) std::fputs(printed_ ? "\n]\n" : "[]\n", stdout);
    return result_;
  }

 private:
  // To a directory, which the walk would not enter through it.
  bool isLinkToFollow(const std::string& path) const {
    struct stat status{};
    return request_.followSymlinks && lstat(path.c_str(), &status) == 0 &&
           S_ISLNK(status.st_mode) && stat(path.c_str(), &status) == 0 && S_ISDIR(status.st_mode);
  }

  void fail(const std::string& path, int code) {
    hideProgress();
    std::fprintf(stderr, "tfs: %s for '%s' failed: %s\n", kGetstripeName, printable(path).c_str(),
                 layoutError(code).c_str());
    if (result_ == 0) result_ = code;
  }

  // True: go into the directory.
  bool look(const Visit& visit) {
    bool named = visit.depth == 0;
    bool link = visit.type == DT_LNK && request_.followSymlinks;
    std::string from = visit.reachable();
    const std::string& path = named ? *named_ : visit.path;
    struct stat status{};
    if ((link ? stat : lstat)(from.c_str(), &status) != 0) {
      // A file that went away while we walked is no error, and a link may lead nowhere.
      if (named || (errno != ENOENT && !link)) fail(path, errno);
      return false;
    }
    if (!S_ISDIR(status.st_mode)) return showFile(path, from, {status.st_ino}), false;
    // Below a named directory a link may lead anywhere, back up or out: only files are shown
    // through one.
    if (link) return false;
    bool shown = showDirectory(path, from, status);
    return shown && (request_.depthMax < 0 || visit.depth < unsigned(request_.depthMax));
  }

  void showFile(const std::string& path, const std::string& from, InodeId inode) {
    auto layout = readLayout(from, request_.followSymlinks);
    if (!layout && layout.error() != Errno(ENODATA)) return fail(path, layout.error().code());
    if (layout && !layout->components.empty()) return print({path, inode, false, false, *layout});
    if (request_.json || request_.selection.ost) return;
    hideProgress();
    std::printf("%s has no stripe info\n", listedName(path).c_str());
  }

  bool showDirectory(const std::string& path, const std::string& from, const struct stat& status) {
    auto layout = readLayout(from);
    bool inherited = layout.errnoOrZero() == ENODATA || (layout && layout->components.empty());
    if (inherited) layout = defaultOf(from, status.st_dev);
    if (!layout) return fail(path, layout.error().code()), false;
    print({path, {status.st_ino}, true, inherited, *layout});
    return true;
  }

  // What directories without a layout of their own give their files.
  Result<Layout> defaultOf(const std::string& directory, dev_t device) {
    if (auto known = defaults_.find(device); known != defaults_.end()) return known->second;
    auto layout = readDefaultLayout(directory);
    if (layout) defaults_[device] = *layout;
    return layout;
  }

  // The MDS knows the members of chains, and how many copies a component gets by default.
  void askForCopies(Striped& striped) {
    const Selection& selection = request_.selection;
    bool showsCopies = request_.json || (selection.fields & kFieldMirrorCount) != 0;
    bool showsOsts = selection.ost || (selection.fields & (kFieldObjects | kFieldStripeOffset)) != 0;
    bool forChains = false, forDefault = false;
    for (const Component& each : striped.layout.components) {
      forChains |= std::ranges::any_of(each.chains, isReplicated) && (showsOsts || request_.json);
      forDefault |= showsCopies && !each.instantiated() && !each.isOnMdt() && each.copies == 0;
    }
    if (!forChains && (!forDefault || selection.ost || request_.mdtIndex)) return;
    striped.cluster = clusters_.statusFor(striped.path, striped.layout);
    // Without the members, -O would silently omit files.
    if (striped.cluster == nullptr && selection.ost && result_ == 0) result_ = ENOTCONN;
  }

  void print(Striped striped) {
    askForCopies(striped);
    if (!isSelected(striped, request_.selection)) return;
    hideProgress();
    if (request_.json) {
      std::printf("%s%s", printed_ ? ",\n" : "[\n", jsonLine(stripedJson(striped)).c_str());
    } else if (!request_.mdtIndex) {
      std::string text = formatStriped(striped, request_.selection);
      std::fwrite(text.data(), 1, text.size(), stdout);
    } else if (request_.selection.showPath) {
      std::printf("%s\nmdt_index:\t%u\n", listedName(striped.path).c_str(),
                  striped.inode.birthMdt());
    } else {
      std::printf("%u\n", striped.inode.birthMdt());
    }
    printed_ = true;
  }

  const GetstripeRequest& request_;
  const std::string* named_ = nullptr;  // on the command line
  std::map<dev_t, Layout> defaults_;    // of file systems
  ClusterCache clusters_{kGetstripeName};
  bool printed_ = false;
  int result_ = 0;
};

int runGetstripe(int argc, char** argv) {
  auto request = parseGetstripe(argc, argv);
  if (const auto exitStatus = request.report(kGetstripe)) return *exitStatus;
  return Getstripe(request).run();
}

constexpr const char* kGetstripeHelp =
    R"(Usage: tfs getstripe [OPTION]... PATH...
Shows how files are striped over OSTs, and the node, rack and state of each copy of a replicated
stripe. For a directory, shows the default layout for new files, then the layout of each entry.

Print a single field (for a composite layout, from the last component that has objects):
  -c, --stripe-count     -S, --stripe-size      -i, --stripe-index  first OST
  -p, --pool             -L, --layout           -g, --generation
  -F, --fid              -m, --mdt-index        -N, --copies, --mirror-count
      --component-count  -I, --component-id         --component-flags
      --component-start  -E, --component-end
      --parity           the code of an encoded file, a directory's setting, or none

Select components (attach the value to the option):
  -I2, --component-id=2      --component-flags=init      (or ^init)
  -E[+-]64M, --component-end=[+-]64M      --component-start=[+-]0

  -d, --directory        show only the directory, not its entries
  -r, --recursive        descend into subdirectories
  -O, --ost OST          show only files with a copy on this OST: 3 or trainfs-OST0003
  -q, --quiet            show only the objects
  -v, --verbose          also show file identifiers (FIDs)
  -R, --raw              show a directory's layout as set, without filling in defaults
  -y, --yaml             print YAML
      --json             print JSON
      --hex-idx          print OST indexes in hexadecimal
      --no-follow        do not follow symbolic links

Examples:
  tfs getstripe /mnt/trainfs/corpus.bin          the full layout of a file
  tfs getstripe -c /mnt/trainfs/corpus.bin       its stripe count
  tfs getstripe -d /mnt/trainfs                  the default layout for new files
  tfs getstripe -r -O 2 /mnt/trainfs             all files with data on OST 2
On the OST, an object's file name consists of its group and objid, 16 hexadecimal digits each.
)";

}  // namespace

const Command kGetstripe = {kGetstripeName, "show file layouts and directory default layouts",
                            kGetstripeHelp, runGetstripe};

}  // namespace trainfs::tfs
