// tfs mkdir: a directory on a chosen MDT, or on several.
#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <optional>
#include <random>

#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/input_text.h"
#include "tfs/layout/directory_names.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::tfs {
namespace {

struct MakeRequest {
  MdtChoice where;
  std::optional<mode_t> mode;
  const Command* command = &kMkdir;
  bool balances = false;        // -i -1
  bool removesDefault = false;  // -d
};

// One of the active MDTs, at random in proportion to their free space. None if the MDS cannot be
// asked; the mount then chooses.
std::vector<uint16_t> balancedMdt(const std::string& parent) {
  const auto status = askClusterAt(parent, kStatusSummary);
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
  return code == 0 ? 0 : pathFailure(request.command->name, path, code, mdtError(code));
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
    return pathFailure(request.command->name, path, code, mdtError(code));
  };
  auto whole = std::filesystem::path(path);
  if (!whole.has_filename()) whole = whole.parent_path();  // "dir/"
  const std::string above = whole.has_parent_path() ? whole.parent_path().string() : ".";
  const std::string name = whole.filename();
  const Descriptor parent(open(above.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!parent) return fail(errno);
  if (request.balances) {
    if (readStripes(above).errnoOrZero() == ENOTTY) return fail(ENOTTY);
    request.where.mdts = balancedMdt(above);
  }
  if (!request.where.mdts.empty()) {
    uint32_t mdt = request.where.mdts.front();
    if (ioctl(*parent, client::kWantMdt, &mdt) != 0) return fail(errno);
  }
  if (mkdirat(*parent, name.c_str(), request.mode.value_or(0777)) != 0) return fail(errno);
  // As mkdir -m: whatever the umask is.
  if (request.mode && fchmodat(*parent, name.c_str(), *request.mode, 0) != 0) return fail(errno);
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
    request.mode = parseDigits<mode_t>(value, 8);
    const bool isValid = request.mode && *request.mode <= 07777;
    return isValid ? "" : "the mode must be an octal number, not '" + value + "'";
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
