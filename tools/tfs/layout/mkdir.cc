// tfs mkdir: a directory on a chosen MDT, or on several.
#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <cstdio>
#include <filesystem>
#include <optional>

#include "tfs/cli/command.h"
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
};

// The directory is there, and has no names yet.
int spread(const std::string& path, const MakeRequest& request) {
  auto fail = [&](const std::string& what, int code) {
    return failure(kMkdir.name, "'" + path + "' was created, but not striped: " + what, code);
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

int make(const std::string& path, const MakeRequest& request) {
  auto fail = [&](int code) {
    return failure(kMkdir.name, "'" + path + "': " + mdtError(code), code);
  };
  auto whole = std::filesystem::path(path);
  if (!whole.has_filename()) whole = whole.parent_path();  // "dir/"
  auto above = whole.parent_path();
  int parent = open(above.empty() ? "." : above.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (parent < 0) return fail(errno);
  int error = 0;
  if (!request.where.mdts.empty()) {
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

int runMkdir(int argc, char** argv) {
  constexpr option kLongOptions[] = {
      {"mdt-index", required_argument, nullptr, 'i'}, {"mdt", required_argument, nullptr, 'i'},
      {"mdt-count", required_argument, nullptr, 'c'}, {"mode", required_argument, nullptr, 'm'},
      {"help", no_argument, nullptr, kLongHelp},      {nullptr, 0, nullptr, 0}};
  MakeRequest request;
  OptionReader reader(argc, argv, ":hi:c:m:", kLongOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kMkdir.name, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kMkdir.help, stdout), 0;
    if (option == 'i' || option == 'c') {
      auto wrong = request.where.take(static_cast<char>(option), reader.argument());
      if (!wrong.empty()) return usageError(kMkdir.name, wrong);
    } else {
      auto mode = parseMode(reader.argument());
      if (!mode)
        return usageError(kMkdir.name, "-m takes an octal mode, not '" + reader.argument() + "'");
      request.mode = *mode;
      request.modeGiven = true;
    }
  }
  if (reader.firstPositional() == argc)
    return usageError(kMkdir.name, "DIRECTORY must be specified");
  int result = 0;
  for (int i = reader.firstPositional(); i < argc; ++i) {
    int error = make(argv[i], request);
    if (result == 0) result = error;
  }
  return result;
}

}  // namespace

const Command kMkdir = {"mkdir", "create a directory on chosen MDTs",
                        R"(Usage: tfs mkdir [-i INDEX[,INDEX...]] [-c COUNT] [-m MODE] DIRECTORY...
Creates directories, like mkdir(1), on a chosen metadata target (MDT). Files are created on the MDT
of their directory, so jobs whose directories are on different MDTs do not wait for each other. A
very large directory can be striped over several MDTs, which divide its entries by name hash.

  -i, --mdt-index=INDEX  the MDT, or a list of MDTs (default: chosen by trainfs)
  -c, --mdt-count=COUNT  stripe over COUNT MDTs, starting at INDEX; -1 means all
  -m, --mode=MODE        permissions in octal; the umask is ignored

Examples:
  tfs mkdir -i 1 /mnt/trainfs/run42
  tfs mkdir -c 4 /mnt/trainfs/images
)",
                        runMkdir};

}  // namespace trainfs::tfs
