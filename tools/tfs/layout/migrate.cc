// tfs migrate. With -m, the entries of directories move to other MDTs; tfs/move/ has the rest.
#include <dirent.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "admin/output/plain_text.h"
#include "tfs/cli/command_line.h"
#include "tfs/layout/directory_names.h"
#include "tfs/move/migrate_data.h"
#include "tfs/move/migrate_options.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kOnlyDirectories =
    "-m moves only directory entries; to move or restripe file data, omit -m";

struct NameMigration : ParsedOptions {
  MdtChoice where;
  bool alone = false, verbose = false;
};

int migrate(const std::string& start, const NameMigration& request) {
  const char* name = kMigrate.name;
  struct stat status{};
  if (lstat(start.c_str(), &status) != 0) return pathFailure(name, start, errno);
  if (!S_ISDIR(status.st_mode))
    return pathFailure(name, start, ENOTDIR, std::string("Not a directory: ") + kOnlyDirectories);
  std::string why;
  auto mdts = chooseMdts(start, request.where, why);
  if (mdts.empty()) return pathFailure(name, start, ENODEV, why);
  Failures failures(name);
  TreeWalk walk(
      [&](const Visit& visit) {
        if (visit.type != DT_DIR) return false;
        auto moved = spreadNames(visit.reachable(), mdts);
        if (!moved)
          failures.add(visit.path, moved.error().code(), namesError(moved.error().code()));
        if (moved && request.verbose) {
          hideProgress();
          std::puts(listedName(visit.path).c_str());
        }
        return !request.alone;
      },
      [&](const std::string& path, int error) { failures.add(path, error); });
  walk.run(start);
  return failures.firstError();
}

// For an unrecognized option: true if `lfs migrate` uses it to restripe a file.
bool isLayoutOption(const std::string& word) {
  return word.starts_with("--stripe") || word.starts_with("--pool") || word.starts_with("--ost") ||
         word.starts_with("--comp") || word.starts_with("--parity");
}

int runMigrate(int argc, char** argv) {
  if (!namesMdt(argc, argv) && std::strcmp(argv[0], "mv") != 0) return migrateData(argc, argv);
  NameMigration request;
  const auto where = [&request](char letter) {
    return [&request, letter](const char* value) { return request.where.take(letter, value); };
  };
  const OptionTable table = {
      {"mdt-index mdt", 'm', where('m')}, {"mdt-count", 'c', where('c')},
      {"mdt-hash", 'H', where('H')},      {"verbose", 'v', request.verbose},
      {"directory", 'd', request.alone},  {"", "SEiopLN", refusal(kOnlyDirectories), no_argument}};
  const auto paths = request.parse(argc, argv, table);
  if (isLayoutOption(request.unknownLongOption)) request.error = kOnlyDirectories;
  if (const auto exitStatus = request.report(kMigrate)) return *exitStatus;
  if (request.where.mdts.empty())
    return usageError(kMigrate.name, "to move directories, name an MDT with -m");
  if (paths.empty()) return usageError(kMigrate.name, "DIRECTORY must be specified");
  return firstErrorOf(paths, [&](const std::string& path) { return migrate(path, request); });
}

}  // namespace

const Command kMigrate = {"migrate", "restripe or move files; move directories to other MDTs",
                          R"(Usage: tfs migrate [OPTION]... PATH...
       tfs migrate [OPTION]... -0 | --files-from=LIST
       tfs migrate -m INDEX[,INDEX...] [-c COUNT] [-d] DIRECTORY...
Moves the data of files, and of all files below directories, to a new layout. The files can stay in
use, and keep their inode numbers and times. What the options leave open stays as it is. Files that
have the layout already are skipped. Without layout options, every file moves to new objects.

The new layout (see 'tfs help setstripe'):
  -c, --stripe-count N     stripe the whole file over N OSTs; -1 means all
  -S, --stripe-size SIZE   bytes stored on one OST before the next
  -i, --stripe-index N     first OST
  -o, --ost LIST           use exactly these OSTs
  -p, --pool NAME          use only OSTs in this pool; 'none' leaves the present pool
      --copies N           keep N copies of the data, 1 to 3
      --parity CODE        encode files of 16 MiB or more as 4+2 or 6+3; 'none' gives them their
                           copies back, as --copies does. Otherwise encoded files stay encoded
  -E, --component-end END  start a component that ends at offset END
      --copy=PATH          use the layout of PATH
  -y, --yaml=FILE          use the layout that 'getstripe --yaml -d' has printed into FILE
      --to-node NODE       put one copy of every stripe on that node
      --to-rack RACK       put one copy of every stripe in that rack

How files move:
      --files-from=LIST    move the regular files that LIST names, one per line; - is standard input
  -0, --null               the names end with NULs; LIST is standard input by default
      --dry-run            check and list the files, but move nothing
      --force              also move files that have the layout already
  -W, --bandwidth-limit RATE
                           copy at most RATE MiB per second in total; also 500K or 2G
  -j, --jobs N             move N files at once, 1 to 16 (default: 4)
  -n, --non-block          pause a file's writers for at most 2 seconds, else fail (default)
  -b, --block              pause them for as long as the last step takes
  -v, --verbose            print each file that has moved
  -q, --quiet              print only errors
      --json               print the summary as JSON

With -m, moves the entries of each DIRECTORY and its subdirectories to other metadata targets
(MDTs) instead. New files are created on the new MDT; existing inodes do not move.
  -m, --mdt-index=INDEX    destination MDT; with several, the entries are spread evenly
  -c, --mdt-count=COUNT    stripe over COUNT MDTs, starting at INDEX; -1 means all
  -d, --directory          do not migrate subdirectories

You can interrupt a migration at any time. Run the same command again to resume it.

Examples:
  tfs migrate -c 8 /mnt/trainfs/corpus.bin         restripe a file over 8 OSTs
  tfs migrate -p cold -W 200 /mnt/trainfs/run41    move a tree to pool cold at 200 MiB/s
  tfs migrate --to-node gpu07 /mnt/trainfs/shards  bring a copy to the node of a job
  tfs migrate --parity 4+2 /mnt/trainfs/run40      store a tree in half the space of 3 copies
  tfs migrate -m 1 /mnt/trainfs/run42              move directory entries to MDT 1
)",
                          runMigrate};

}  // namespace trainfs::tfs
