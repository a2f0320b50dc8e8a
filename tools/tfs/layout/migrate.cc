// tfs migrate: the names of directories move to other MDTs.
#include <dirent.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "tfs/cli/command.h"
#include "tfs/cli/tree_walk.h"
#include "tfs/layout/directory_names.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kOnlyDirectories =
    "file data cannot be moved or restriped; copy the file into a new one with the layout you want";

struct Request {
  MdtChoice where;
  bool alone = false;
};

int migrate(const std::string& start, const Request& request) {
  int result = 0;
  auto fail = [&](const std::string& path, const std::string& what, int code) {
    hideProgress();
    failure(kMigrate.name, "'" + path + "': " + what, code);
    if (result == 0) result = code;
  };
  struct stat status{};
  if (lstat(start.c_str(), &status) == 0 && !S_ISDIR(status.st_mode))
    return fail(start, std::string("Not a directory: ") + kOnlyDirectories, ENOTDIR), result;
  if (!S_ISDIR(status.st_mode)) return fail(start, std::strerror(errno), errno), result;
  std::string why;
  auto mdts = chooseMdts(start, request.where, why);
  if (mdts.empty()) return fail(start, why, ENODEV), result;
  TreeWalk walk(
      [&](const Visit& visit) {
        if (visit.type != DT_DIR) return false;
        auto moved = spreadNames(visit.reachable(), mdts);
        if (!moved) fail(visit.path, namesError(moved.error().code()), moved.error().code());
        return !request.alone;
      },
      [&](const std::string& path, int error) { fail(path, std::strerror(error), error); });
  walk.run(start);
  return result;
}

// For an unrecognized option: true if `lfs migrate` uses it to restripe a file.
bool isLayoutOption(const OptionReader& reader) {
  if (optopt != 0) return std::strchr("SEiopLN", optopt) != nullptr;
  const std::string word = reader.word();
  return word.starts_with("--stripe") || word.starts_with("--pool") || word.starts_with("--ost") ||
         word.starts_with("--comp");
}

int runMigrate(int argc, char** argv) {
  constexpr option kLongOptions[] = {{"mdt-index", required_argument, nullptr, 'm'},
                                     {"mdt-count", required_argument, nullptr, 'c'},
                                     {"directory", no_argument, nullptr, 'd'},
                                     {"help", no_argument, nullptr, kLongHelp},
                                     {nullptr, 0, nullptr, 0}};
  Request request;
  OptionReader reader(argc, argv, ":hm:c:d", kLongOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' && isLayoutOption(reader)) return usageError(kMigrate.name, kOnlyDirectories);
    if (option == '?' || option == ':') return usageError(kMigrate.name, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kMigrate.help, stdout), 0;
    if (option == 'd') {
      request.alone = true;
    } else if (auto wrong = request.where.take(static_cast<char>(option), reader.argument());
               !wrong.empty()) {
      return usageError(kMigrate.name, wrong);
    }
  }
  if (request.where.mdts.empty())
    return usageError(kMigrate.name,
                      std::string("to move directories, name an MDT with -m; ") + kOnlyDirectories);
  if (reader.firstPositional() == argc)
    return usageError(kMigrate.name, "DIRECTORY must be specified");
  int result = 0;
  for (int i = reader.firstPositional(); i < argc; ++i) {
    int error = migrate(argv[i], request);
    if (result == 0) result = error;
  }
  return result;
}

}  // namespace

const Command kMigrate = {"migrate", "move directories to other MDTs",
                          R"(Usage: tfs migrate -m INDEX[,INDEX...] [-c COUNT] [-d] DIRECTORY...
Moves the entries of each DIRECTORY and its subdirectories to other metadata targets (MDTs). The
directories can stay in use. New files are created on the new MDT; existing inodes do not move.

  -m, --mdt-index=INDEX  destination MDT; with several, the entries are spread evenly
  -c, --mdt-count=COUNT  stripe over COUNT MDTs, starting at INDEX; -1 means all
  -d, --directory        do not migrate subdirectories

You can interrupt a migration at any time. Run the same command again to resume it.

Example:
  tfs migrate -m 1 /mnt/trainfs/run42
)",
                          runMigrate};

}  // namespace trainfs::tfs
