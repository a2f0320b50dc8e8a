#include "tree/tree_walk.h"

#include <sys/stat.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "tree/directory_reader.h"

namespace trainfs::tfs {
namespace {

// Directories that are open at the same time: for one thread, and for all together.
constexpr unsigned kOpenLevels = 64, kOpenLevelsInAll = 512;

unsigned char entryType(int directory, const dirent& entry) {
  if (entry.d_type != DT_UNKNOWN) return entry.d_type;
  struct stat status{};
  if (fstatat(directory, entry.d_name, &status, AT_SYMLINK_NOFOLLOW) != 0) return DT_REG;
  return IFTODT(status.st_mode);
}

}  // namespace

const char* Visit::relative() const {
  return directory == AT_FDCWD ? path.c_str() : name.c_str();
}

std::string Visit::reachable() const {
  return directory == AT_FDCWD ? path : "/proc/self/fd/" + std::to_string(directory) + "/" + name;
}

// A directory on the way down. Those far above are closed, and opened again as ".." of the one
// below, when the walk comes back; the place in them is the cookie of the entry read last.
struct TreeWalk::Level {
  std::shared_ptr<DirectoryReader> directory;
  dev_t device = 0;
  ino_t inode = 0;
  long cookie = 0;
  size_t pathBytes = 0;  // of the path up to here
};

// True: a thread of the pool will visit the entry, and what is below it.
bool TreeWalk::share(const Level& level, const Visit& visit) {
  if (options_.threads == 0 || (visit.type != DT_DIR && !options_.sharesFiles) ||
      !pool_.hasRoom(level.directory.get()))
    return false;
  pool_.post(level.directory.get(), [this, parent = level.directory, path = visit.path,
                                     name = visit.name, type = visit.type, depth = visit.depth] {
    if (!cancelled_ && visit_({path, name, parent->fd(), type, depth}) && type == DT_DIR)
      descend(path, parent->fd(), name, depth);
  });
  return true;
}

void TreeWalk::descend(std::string path, int directory, const std::string& name, unsigned depth) {
  const size_t openMax =
      std::clamp(kOpenLevelsInAll / std::max(options_.threads, 1U), 2U, kOpenLevels);
  std::vector<Level> way;
  auto enter = [&](int from, const char* into) {
    auto opened = std::make_shared<DirectoryReader>(from, into);
    if (opened->error() != 0) return complain_(path, opened->error());
    struct stat status{};
    if (fstat(opened->fd(), &status) != 0) return complain_(path, errno);
    way.push_back({std::move(opened), status.st_dev, status.st_ino, 0, path.size()});
    if (way.size() > openMax) way[way.size() - 1 - openMax].directory.reset();
  };
  // False: the tree was moved meanwhile, and what is left of that directory cannot be found.
  auto comeBack = [&] {
    Level below = std::move(way.back());
    way.pop_back();
    if (way.empty()) return true;
    Level& level = way.back();
    path.resize(level.pathBytes);
    if (level.directory != nullptr) return true;
    level.directory = std::make_shared<DirectoryReader>(below.directory->fd(), "..");
    struct stat status{};
    bool same = level.directory->error() == 0 && fstat(level.directory->fd(), &status) == 0 &&
                status.st_dev == level.device && status.st_ino == level.inode;
    if (same) level.directory->seek(level.cookie);
    return same;
  };
  enter(directory, name.c_str());
  while (!way.empty() && !cancelled_) {
    Level& level = way.back();
    path.resize(level.pathBytes);
    const dirent* entry = level.directory->next();
    if (entry == nullptr) {
      if (level.directory->error() != 0) complain_(path, level.directory->error());
      if (comeBack()) continue;
      complain_(path, ESTALE);
      return;
    }
    if (options_.threads == 0) progress_.look();
    level.cookie = entry->d_off;
    int fd = level.directory->fd();
    if (path.back() != '/') path += '/';
    path += entry->d_name;
    const Visit visit{path, entry->d_name, fd, entryType(fd, *entry),
                      static_cast<unsigned>(depth + way.size())};
    if (!share(level, visit) && visit_(visit) && visit.type == DT_DIR)
      enter(fd, visit.name.c_str());
  }
}

void TreeWalk::walkFrom(const std::string& start) {
  if (cancelled_) return;
  struct stat status{};
  if ((options_.followsStart ? stat : lstat)(start.c_str(), &status) != 0)
    return complain_(start, errno);
  size_t end = start.find_last_not_of('/');
  size_t slash = end == start.npos ? end : start.rfind('/', end);
  std::string name = end == start.npos ? "/" : start.substr(slash + 1, end - slash);
  unsigned char type = IFTODT(status.st_mode);
  if (visit_({start, name, AT_FDCWD, type, 0}) && type == DT_DIR)
    descend(start, AT_FDCWD, options_.followsStart ? start + "/" : start, 0);
}

void TreeWalk::run(const std::string& start) {
  pool_.post(this, [this, start] { walkFrom(start); });
}

}  // namespace trainfs::tfs
