// tfs mkdir: a directory on a chosen MDT, or on several.
#include "tfs/layout/mkdir.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <filesystem>
#include <optional>
#include <random>

#include "admin/cluster/cluster.h"
#include "admin/cluster/mount_attributes.h"
#include "tfs/cli/command_line.h"
#include "tfs/layout/directory_names.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::tfs {
namespace {

std::optional<mode_t> parseMode(const std::string& text) {
  mode_t mode = 0;
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), mode, 8);
  if (error != std::errc() || end != text.data() + text.size() || mode > 07777) return std::nullopt;
  return mode;
}

struct MakeRequest {
  MdtChoice where;
  mode_t mode = 0777;
  bool modeGiven = false;
  const Command* command = &kMkdir;
  bool balances = false;        // -i -1
  bool removesDefault = false;  // -d
};

// One of the active MDTs, at random in proportion to their free space. None if the MDS cannot be
// asked; the mount then chooses.
std::vector<uint16_t> balancedMdt(const std::string& parent) {
  const auto mounts = trainfsMounts();
  const Mount* mount = mountOf(mounts, parent);
  if (mount == nullptr) return {};
  const auto status = askCluster(withPresentServers(*mount));
  std::vector<uint16_t> mdts;
  std::vector<double> weights;
  for (const TargetStatus& mdt : status.mdts) {
    if (!mdt.active || mdt.availableBytes == 0) continue;
    mdts.push_back(static_cast<uint16_t>(mdt.index));
    weights.push_back(static_cast<double>(mdt.availableBytes));
  }
  if (!status.error.empty() || mdts.empty()) return {};
  std::random_device random;
  return {mdts[std::discrete_distribution<size_t>(weights.begin(), weights.end())(random)]};
}

// No directory has a default for its subdirectories, so it is enough that this one exists.
int removeDefault(const std::string& path, const MakeRequest& request) {
  const int code = readStripes(path).errnoOrZero();
  return code == 0 ? 0 : failure(request.command->name, "'" + path + "': " + mdtError(code), code);
}

// The directory is there, and has no names yet.
int spread(const std::string& path, const MakeRequest& request) {
  auto fail = [&](const std::string& what, int code) {
    return failure(request.command->name, "'" + path + "' was created, but not striped: " + what,
                   code);
  };
  auto where = request.where;
  if (where.mdts.empty()) {
    auto stripes = readStripes(path);
    if (!stripes) return fail(namesError(stripes.error().code()), stripes.error().code());
    where.mdts = {stripes->front().mdt};
  }
  std::string why;
  auto mdts = chooseMdts(path, where, why);
  if (mdts.empty()) return fail(why, ENODEV);
  auto done = spreadNames(path, mdts);
  return done ? 0 : fail(namesError(done.error().code()), done.error().code());
}

int make(const std::string& path, MakeRequest request) {
  auto fail = [&](int code) {
    return failure(request.command->name, "'" + path + "': " + mdtError(code), code);
  };
  auto whole = std::filesystem::path(path);
  if (!whole.has_filename()) whole = whole.parent_path();  // "dir/"
  auto above = whole.parent_path();
  int parent = open(above.empty() ? "." : above.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (parent < 0) return fail(errno);
  int error = 0;
  if (request.balances) {
    const std::string place = above.empty() ? "." : above.string();
    if (readStripes(place).errnoOrZero() == ENOTTY) error = ENOTTY;
    request.where.mdts = balancedMdt(place);
  }
  if (error == 0 && !request.where.mdts.empty()) {
    uint32_t mdt = request.where.mdts.front();
    if (ioctl(parent, client::kWantMdt, &mdt) != 0) error = errno;
  }
  if (error == 0 && mkdirat(parent, whole.filename().c_str(), request.mode) != 0) error = errno;
  // As mkdir -m: whatever the umask is.
  if (error == 0 && request.modeGiven &&
      fchmodat(parent, whole.filename().c_str(), request.mode, 0) != 0)
    error = errno;
  close(parent);
  if (error != 0) return fail(error);
  bool several = request.where.count != 1 || request.where.mdts.size() > 1;
  return several ? spread(path, request) : 0;
}

OptionTable makeOptions(MakeRequest& request) {
  const auto takeIndex = [&](const std::string& value) {
    request.balances = value == "-1";
    request.where.mdts.clear();
    return request.balances ? "" : request.where.take('i', value);
  };
  const auto takeCount = [&](const std::string& value) {
    return request.where.take('c', value == "0" ? "1" : value);
  };
  const auto takeMode = [&](const std::string& value) {
    const auto mode = parseMode(value);
    request.mode = mode.value_or(0);
    request.modeGiven = true;
    return mode ? "" : "the mode must be an octal number, not '" + value + "'";
  };
  // In lfs, -m names the MDT. `tfs mkdir` has the -m of mkdir(1).
  const bool isMkdir = request.command == &kMkdir;
  return {{"mdt-index mdt index", isMkdir ? "i" : "im", takeIndex},
          {"mdt-count count", "cT", takeCount},
          {"mode", isMkdir ? "om" : "o", takeMode},
          {"mdt-hash", "Ht", [&](const char* hash) { return request.where.take('H', hash); }},
          {"delete", 'd', request.removesDefault}};
}

int makeDirectories(MakeRequest request, int argc, char** argv) {
  const Command& command = *request.command;
  auto [exitStatus, paths] = readCommandLine(command, argc, argv, makeOptions(request));
  if (exitStatus) return *exitStatus;
  const auto& [mdts, count] = request.where;
  if (mdts.size() > 1 && count > 1 && count != std::ssize(mdts))
    return usageError(command.name, "-c does not match the number of MDTs that -i lists");
  if (paths.empty()) return usageError(command.name, "DIRECTORY must be specified");
  return firstErrorOf(paths, [&](const std::string& path) {
    return request.removesDefault ? removeDefault(path, request) : make(path, request);
  });
}

int runMkdir(int argc, char** argv) {
  return makeDirectories({}, argc, argv);
}

int runSetdirstripe(int argc, char** argv) {
  return makeDirectories({.command = &kSetdirstripe, .balances = true}, argc, argv);
}

}  // namespace

const Command kSetdirstripe = {
    "setdirstripe", "create a directory on chosen MDTs, with the options of lfs",
    R"(Usage: tfs setdirstripe [-i INDEX[,INDEX...]] [-c COUNT] [-o MODE] DIRECTORY...
Creates directories on chosen metadata targets (MDTs), as 'tfs mkdir' does.

  -i, -m, --mdt-index=INDEX  the MDT, or a list of MDTs; -1 (default) chooses one by free space
  -c, -T, --mdt-count=COUNT  stripe over COUNT MDTs, starting at INDEX; -1 means all
  -o, --mode=MODE            permissions in octal; the umask is ignored
  -H, --mdt-hash=HASH        accepted for compatibility; the hash is always xxh3
  -d, --delete               accepted for compatibility; there is no default to delete

Example:
  tfs setdirstripe -c 2 -i 1 /mnt/trainfs/images
)",
    runSetdirstripe};

const Command kMkdir = {"mkdir", "create a directory on chosen MDTs",
                        R"(Usage: tfs mkdir [-i INDEX[,INDEX...]] [-c COUNT] [-m MODE] DIRECTORY...
Creates directories, like mkdir(1), on a chosen metadata target (MDT). Files are created on the MDT
of their directory, so jobs whose directories are on different MDTs do not wait for each other. A
very large directory can be striped over several MDTs, which divide its entries by name hash.

  -i, --mdt-index=INDEX  the MDT, or a list of MDTs; -1 chooses one by free space (default: that
                         of the parent; directories in the root go to the MDTs in turn)
  -c, --mdt-count=COUNT  stripe over COUNT MDTs, starting at INDEX; -1 means all
  -m, -o, --mode=MODE    permissions in octal; the umask is ignored

Examples:
  tfs mkdir -i 1 /mnt/trainfs/run42
  tfs mkdir -c 4 /mnt/trainfs/images
)",
                        runMkdir};

}  // namespace trainfs::tfs
