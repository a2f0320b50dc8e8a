// tfs find: looks for files by name, attributes and layout.
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <ctime>
#include <nlohmann/json.hpp>
#include <utility>

#include "admin/cluster/file_systems.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/access/cluster_cache.h"
#include "tfs/cli/command.h"
#include "tfs/cli/ost_names.h"
#include "tfs/find/file_details.h"
#include "tfs/find/find_query.h"
#include "tree/directory_reader.h"
#include "tree/layout_xattr.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

constexpr int kExitUnread = 1;  // as find: something could not be read

class Find {
 public:
  explicit Find(FindQuery query) : query_(std::move(query)) {}

  int run() {
    TreeWalk walk([this](const Visit& visit) { return look(visit); },
                  [this](const std::string& path, int error) { complain(path, error); });
    for (const std::string& path : query_.paths) walk.run(path);
    return unread_ ? kExitUnread : 0;
  }

 private:
  void complain(const std::string& path, int error, const std::string& why = {}) {
    pathFailure("find", path, error, why);
    unread_ = true;
  }

  bool look(const Visit& visit) {
    if (visit.depth >= query_.depthMin) {
      auto candidate = examine(visit);
      FileDetails details(visit, [this, &visit](int code, const std::string& why) {
        complainOfDetail(visit, code, why);
      });
      details.attachTo(candidate);
      if (matches(query_, candidate) && !skipsMatch()) print(visit, candidate);
    }
    return visit.depth < query_.depthMax;
  }

  // What the kernel does not support fails for every file, and is reported once.
  void complainOfDetail(const Visit& visit, int code, const std::string& why) {
    if (code == ENOENT && visit.depth != 0) return;  // removed meanwhile
    if (code == EOPNOTSUPP && std::exchange(saidUnsupported_, true)) return;
    complain(visit.path, code, why);
  }

  // Spreads the skipped matches evenly.
  bool skipsMatch() {
    skipCredit_ += query_.skipPercent;
    if (skipCredit_ < 100) return false;
    skipCredit_ -= 100;
    return true;
  }

  void print(const Visit& visit, const Candidate& candidate) {
    hideProgress();
    if (query_.format) {
      if (const auto text = formatFound(*query_.format, candidate))
        std::fwrite(text->data(), 1, text->size(), stdout);
    } else if (!query_.json) {
      const auto path = listedName(visit.path);
      std::fwrite(path.data(), 1, path.size(), stdout);
      std::fputc(query_.nul ? '\0' : '\n', stdout);
    } else if (auto* known = attributes(visit)) {
      printJsonLine(foundJson(visit.path, *known));
    }
  }

  // What is asked is kept for the other tests, until the next file.
  Candidate examine(const Visit& visit) {
    haveAttributes_ = haveLayout_ = false;
    cluster_.reset();
    return {.name = visit.name,
            .type = visit.type,
            .attributes = [this, &visit] { return attributes(visit); },
            .layout = [this, &visit] { return layout(visit); },
            .empty = [this, &visit] { return empty(visit); },
            .cluster = [this, &visit] { return cluster(visit); },
            .path = visit.path,
            .depth = visit.depth};
  }

  // After layout().
  const ClusterStatus* cluster(const Visit& visit) {
    if (!cluster_) cluster_ = clusters_.statusFor(visit.path, layout_);
    unread_ |= *cluster_ == nullptr;
    return *cluster_;
  }

  const struct stat* attributes(const Visit& visit) {
    if (haveAttributes_) return attributesKnown_ ? &attributes_ : nullptr;
    haveAttributes_ = true;
    attributesKnown_ =
        fstatat(visit.directory, visit.relative(), &attributes_, AT_SYMLINK_NOFOLLOW) == 0;
    if (attributesKnown_) return &attributes_;
    if (errno != ENOENT || visit.depth == 0) complain(visit.path, errno);
    return nullptr;
  }

  const Layout* layout(const Visit& visit) {
    if (haveLayout_) return layoutKnown_ ? &layout_ : nullptr;
    haveLayout_ = true;
    auto read = readLayout(visit.reachable(), false);
    layoutKnown_ = read.ok() || read.error() == Errno(ENODATA);
    layout_ = read.ok() ? *std::move(read) : Layout{};
    if (layoutKnown_) return &layout_;
    int code = read.error().code();
    if (code == ENOENT) return nullptr;  // removed meanwhile
    complain(visit.path, code, layoutError(code));
    return nullptr;
  }

  std::optional<bool> empty(const Visit& visit) {
    DirectoryReader directory(visit.directory, visit.relative());
    if (directory.error() == 0) return directory.next() == nullptr;
    complain(visit.path, directory.error());
    return std::nullopt;
  }

  FindQuery query_;
  bool unread_ = false, saidUnsupported_ = false;
  unsigned skipCredit_ = 0;
  struct stat attributes_{};
  Layout layout_;
  ClusterCache clusters_{"find"};
  std::optional<const ClusterStatus*> cluster_;
  bool haveAttributes_ = false, attributesKnown_ = false, haveLayout_ = false, layoutKnown_ = false;
};

// "trainfs-OST0001" or "trainfs-OST0001_UUID".
std::optional<uint32_t> ostIndex(const std::string& name) {
  for (const Mount& mount : trainfsMounts()) {
    std::vector<uint32_t> osts;
    if (parseOstNames(name, mount.fsname, osts).empty() && osts.size() == 1) return osts[0];
  }
  return std::nullopt;
}

int runFind(int argc, char** argv) {
  auto query = parseFind(argc, argv, {.now = std::time(nullptr), .ostIndex = ostIndex});
  if (query.help) return std::fputs(kFind.help, stdout), 0;
  if (!query.error.empty()) return usageError("find", query.error);
  // A pipe gets whole blocks; a terminal sees each line as it is found.
  if (!isatty(STDOUT_FILENO)) setvbuf(stdout, nullptr, _IOFBF, 64 * 1024);
  return Find(std::move(query)).run();
}

}  // namespace

const Command kFind = {"find", "find files by name, attributes and layout",
                       R"(Usage: tfs find [PATH]... [[!] TEST]... [OPTION]...
       tfs find [[!] TEST]... [OPTION]... PATH...
Prints the files under each PATH (default: .) that match all tests. A ! before a test negates it.
Options take one or two dashes. Symbolic links are not followed. Matches are printed as they are
found. The exit status is 1 if a file or directory could not be read.

+N means more than N, -N less than N, and N exactly N, in whole units. Sizes are rounded up (1 byte
matches 1M) and ages are rounded down (36 hours match 1 day).

  -type, -t T            file type: b, c, d, f, l, p or s
  -name, -n PATTERN      base name matches a shell pattern; -iname ignores case
  -size, -s [+-]N        size in bytes, or with a suffix: k M G T P E, c (bytes), b (512 bytes)
  -mtime, -M [+-]N       modified N days ago, or with suffixes: s m h d w y (8h20m)
  -atime, -A; -ctime, -C the same for the access time and the status change time
  -btime, -B             the same for the birth time
  -newer FILE            modified later than FILE; -anewer, -cnewer: accessed, status changed
  -newerXY REFERENCE     time X of the file is later than time Y of REFERENCE: a, b, c or m;
                         with Y = t, REFERENCE is a time: -newermt '2026-12-01 08:00'
  -blocks, -b [+-]N      allocated space in blocks of 512 bytes, or with a suffix
  -projid PROJECT        project, by name or ID
  -attrs [^]FLAG,...     has, or with ^ lacks, these flags: Immutable, Append_Only, No_Dump
  -xattr NAME[=VALUE]    has such an extended attribute; both are regular expressions
  -user, -u; -group, -g  owner or group, by name or ID; also -uid, -gid
  -links [+-]N           number of hard links
  -perm MODE             exactly this mode (644, u=rw); -MODE: all of these bits; /MODE: any
  -empty                 empty file or directory
  -ost, -O LIST          has a copy on one of these OSTs: indexes (0,4-7) or names from 'tfs osts'
  -stripe-index, -i LIST the same
  -only-on LIST          has a stripe on these OSTs that has no copy on any other, except lost ones
  -copies, -N [+-]N      number of copies of the stripe with the fewest; also -mirror-count
  -parity CODE           is encoded as 4+2 or 6+3, or is a directory with that setting; or none
  -chain CHAIN           has a stripe on this chain (see 'tfs chain')
  -lost                  has a stripe whose data is gone with lost or replaced disks
  -stripe-count, -c [+-]N    stripe count of the last component that has objects, or of a
                             directory's own default layout
  -stripe-size, -S [+-]N     the same for the stripe size, in bytes or with a suffix
  -pool NAME             a component uses this pool
  -layout, -L WHERE      a component is stored on OSTs (raid0) or on the MDT (mdt), or the data is
                             only in a bucket (released)
  -component-count [+-]N     number of components; a plain layout has 0
  -component-start [+-]N; -component-end, -E [+-]N    a component starts or ends at this offset
  -component-flags [^]init   a component has objects, or with ^ has none
  -mdt, -m LIST          the inode is on one of these MDTs
  -mdt-count, -T [+-]N   a directory is striped over N MDTs; -mdt-hash, -H: xxh3 or none
  -maxdepth, -D N; -mindepth, -d N    maximum and minimum depth below PATH
  -skip, -k PERCENT      leave out this share of the matches
  -print, -p; -print0, -0, -P    end each path with a newline (default) or with a NUL
  -printf FORMAT         print FORMAT: %p path, %s size, %u user, %t mtime, %Lc stripe count,
                         %LS stripe size, %Lo OSTs, %Lp pool, %LP project, %LF FID, \n; see the
                         man page for all directives
  -ls                    print the inode number, space, mode, links, owners, size, mtime and path
      --json             print one JSON object per file and line: path, fid and attributes;
                         times are in UTC
  -lazy, -l; -threads N  accepted for compatibility

Examples:
  tfs find /mnt/trainfs -type f -size +1G -stripe-count 1        large files on one OST
  tfs find /mnt/trainfs -type f -copies 1                        files that are not replicated
  tfs find /mnt/trainfs -ost 3 -print0 | xargs -0 cp -t /safe    copy files with data on OST 3
  tfs find /mnt/trainfs -type f --json | jq -s 'map(.size) | add'
  tfs find /mnt/trainfs/tmp -type f -mtime +30 ! -name '*.keep'
  tfs find -projid 1000 -newermt 2026-12-01 -printf '%s %p\n' /mnt/trainfs
)",
                       runFind};

}  // namespace trainfs::tfs
