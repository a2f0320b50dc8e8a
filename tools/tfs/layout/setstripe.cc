// tfs setstripe: a new file with a layout, or the layout of an empty file, or the default of a
// directory.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>

#include "admin/cluster/chains.h"
#include "admin/cluster/mount_attributes.h"
#include "striping/layout.h"
#include "striping/pools.h"
#include "tfs/access/parity_groups.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command.h"
#include "tfs/layout/layout_yaml.h"
#include "tfs/layout/setstripe_options.h"
#include "tfs/move/target_layout.h"
#include "tree/layout_xattr.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kSetstripeName = "setstripe";

int failSetstripe(const std::string& path, int code) {
  return failure(kSetstripeName, "setstripe error for '" + path + "': " + layoutError(code), code);
}

// The MDS says only that it refuses the layout. Empty: it is not for its pool or its copies.
std::string whyRefused(const std::string& path, const Layout& layout) {
  const auto status = askClusterAt(path);
  if (!status.error.empty()) return {};
  auto wrong = striping::checkPools(layout, status.config.pools);
  return wrong.empty() ? checkCopies(status, layout) : wrong;
}

// writeLayout() reports EOPNOTSUPP, a feature level that is too low, as ENOTTY.
int complainOfLayout(const std::string& path, int code, const Layout& layout) {
  bool refused = code == EINVAL || code == ERANGE || code == ENOTTY;
  auto wrong = refused ? whyRefused(path, layout) : "";
  if (wrong.empty()) return failSetstripe(path, code);
  return failure(kSetstripeName, "setstripe error for '" + path + "': " + wrong,
                 code == ENOTTY ? EOPNOTSUPP : code);
}

int applyLayout(const std::string& path, const Layout& layout) {
  auto done = layout.components.empty() ? removeLayout(path) : writeLayout(path, layout);
  return done ? 0 : complainOfLayout(path, done.error().code(), layout);
}

// Removes the file again if it cannot have that layout: nobody is to find it with another one.
int createStriped(const std::string& path, const SetstripeRequest& request) {
  std::string parent = std::filesystem::path(path).parent_path().string();
  if (auto own = readLayout(parent.empty() ? "." : parent); !own && own.error() == Errno(ENOTTY))
    return failSetstripe(path, ENOTTY);
  int fd = open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, request.mode);
  if (fd < 0)
    return failure(kSetstripeName, "unable to open '" + path + "': " + std::strerror(errno), errno);
  close(fd);
  if (request.layout.components.empty()) return 0;
  auto done = writeLayout(path, request.layout);
  if (done) return 0;
  unlink(path.c_str());
  return complainOfLayout(path, done.error().code(), request.layout);
}

int setOn(const std::string& path, const SetstripeRequest& request) {
  struct stat status{};
  if (stat(path.c_str(), &status) != 0) {
    if (errno != ENOENT) return failSetstripe(path, errno);
    return request.remove ? failSetstripe(path, ENOENT) : createStriped(path, request);
  }
  if (S_ISDIR(status.st_mode)) return applyLayout(path, request.layout);
  if (request.remove) return failSetstripe(path, ENOTDIR);
  if (!S_ISREG(status.st_mode))
    return failure(kSetstripeName, "'" + path + "' is neither a file nor a directory", EINVAL);
  if (status.st_size != 0 || request.layout.components.empty()) return failSetstripe(path, EEXIST);
  return applyLayout(path, request.layout);
}

// What new files get in `path`, or in its directory if it is not one.
Result<Layout> presentDefault(const std::string& path) {
  std::error_code ignored;
  std::string directory = path;
  if (!std::filesystem::is_directory(path, ignored))
    directory = std::filesystem::path(path).parent_path().string();
  if (directory.empty()) directory = ".";
  auto layout = readLayout(directory);
  const bool inherits = layout.errnoOrZero() == ENODATA || (layout && layout->components.empty());
  return inherits ? readDefaultLayout(directory) : layout;
}

// --parity alone keeps the striping.
int setWithParity(const std::string& path, SetstripeRequest request) {
  struct stat file{};
  const bool isFile = stat(path.c_str(), &file) == 0 && S_ISREG(file.st_mode);
  if (request.parity && isFile && file.st_size != 0)
    return failure(kSetstripeName, "'" + path + "' has data; use 'tfs migrate --parity'", EEXIST);
  Layout& layout = request.layout;
  if (request.parity && layout.components.empty()) {
    auto present = isFile ? readLayout(path) : Result<Layout>(Errno(ENODATA));
    if (!present || present->components.empty()) present = presentDefault(path);
    if (!present) return failSetstripe(path, present.error().code());
    layout = isFile ? presentShape(*present) : *present;
  }
  layout.parity = request.parity.value_or(layout.parity);
  if (!layout.parity || layout.components.empty()) return setOn(path, request);
  // Without a status, the MDS still refuses the code, but gives no reason.
  if (const auto status = askClusterAt(path); status.error.empty())
    if (const auto refusal = checkCodeInPool(status, layout.parity, layout.components.back().pool))
      return failure(kSetstripeName, "setstripe error for '" + path + "': " + refusal.message,
                     refusal.code);
  return setOn(path, request);
}

// True if a full OST has split a component. Components with named OSTs are never split.
bool wasSplit(const Layout& layout) {
  auto namesOsts = [](const Component& component) {
    return component.stripeOffset != kAnyOst || !component.ostList.empty();
  };
  auto endsInStripe = [](const Component& component) {
    return component.endBytes != kExtentEof && component.endBytes % component.stripeBytes != 0;
  };
  return std::ranges::any_of(layout.components, endsInStripe) ||
         (striping::anyInstantiated(layout) && std::ranges::none_of(layout.components, namesOsts) &&
          striping::shapeOf(layout).components.size() < layout.components.size());
}

// The template's wishes without its objects. A directory without a layout of its own asks for
// nothing.
int copyLayout(SetstripeRequest& request) {
  auto source = readLayout(request.copyFrom);
  if (!source && source.error() == Errno(ENODATA)) return 0;
  if (!source)
    return failure(kSetstripeName,
                   "can't read the layout of '" + request.copyFrom +
                       "': " + layoutError(source.error().code()),
                   source.error().code());
  request.layout = *source;
  request.layout.generation = 0;
  request.layout.released = false;
  for (Component& component : request.layout.components) {
    component.chains.clear();
    component.exists.clear();
  }
  if (wasSplit(*source)) request.layout = striping::shapeOf(*source);
  if (source->isEncoded()) request.layout = templateShape(*source);
  return 0;
}

int runSetstripe(int argc, char** argv) {
  auto request = parseSetstripe(argc, argv);
  if (const auto exitStatus = request.report(kSetstripe)) return *exitStatus;
  if (!request.copyFrom.empty())
    if (int code = copyLayout(request); code != 0) return code;
  if (!request.yamlFrom.empty())
    if (int code = loadLayoutYaml(kSetstripeName, request.yamlFrom, request.layout); code != 0)
      return code;
  return firstErrorOf(request.paths, [&](auto& path) { return setWithParity(path, request); });
}

constexpr const char* kSetstripeHelp =
    R"(Usage: tfs setstripe [OPTION]... PATH...
       tfs setstripe -E END [OPTION]... [-E END [OPTION]...]... PATH...
       tfs setstripe -d DIRECTORY...
Sets how files are striped over OSTs. If PATH does not exist, creates an empty file with the
layout. If PATH is an empty file, sets its layout. If PATH is a directory, sets the default layout
for new files in it.

  -c, --stripe-count N   stripe over N OSTs; -1 means all; 0 means the default, 1
  -S, --stripe-size SIZE bytes stored on one OST before the next; a multiple of 64K (default: 4M)
  -i, --stripe-index N   first OST; -1 lets the MDS choose (default, recommended)
  -o, --ost LIST         use exactly these OSTs, in this order: 0,2 or 4-7; can be repeated
  -p, --pool NAME        use only OSTs in this pool (see 'tfs pool')
      --copies N         keep N copies of the data on different nodes, 1 to 3 (default: that of
                         the pool, or else of the file system)
  -N, --mirror-count N   the same, as in lfs; -N -N also means two copies
      --parity CODE      have the manager encode files of 16 MiB or more once they are cold: 4+2,
                         6+3 or none. Without other options, the striping stays as it is
  -E, --component-end END
                         start a component that ends at offset END (256M, 1G, or -1 for the end
                         of the file). The options up to the next -E apply to it. Later
                         components inherit -c, -S, -p and --copies from the previous one
  -L, --layout WHERE     raid0: store data on OSTs; mdt: store it on the MDT (only after -E 64K)
  -d, --delete           remove a directory's default layout; the file system default then applies
      --copy=PATH        copy the layout of PATH
  -y, --yaml=FILE        use the layout that 'getstripe --yaml -d' of tfs or lfs has printed into
                         FILE; - is standard input
      --mode=MODE        permissions of a new file (octal)

Examples:
  tfs setstripe -c 4 -S 1M /mnt/trainfs/checkpoints     stripe new files over 4 OSTs
  tfs setstripe --copies 1 /mnt/trainfs/scratch         do not replicate new files
  tfs setstripe --parity 4+2 /mnt/trainfs/shards        encode new files once they are cold
  tfs setstripe -c -1 /mnt/trainfs/corpus.bin           stripe one large file over all OSTs
  tfs setstripe -E 64M -c 1 -E -1 -c 8 /mnt/trainfs     small files on one OST, large ones on more
  tfs setstripe -E 64K -L mdt -E -1 /mnt/trainfs/labels  store small files on the MDT
  tfs setstripe -d /mnt/trainfs/checkpoints             remove the default layout
)";

}  // namespace

const Command kSetstripe = {kSetstripeName,
                            "set the layout of a new file or a directory's default layout",
                            kSetstripeHelp, runSetstripe};

}  // namespace trainfs::tfs
