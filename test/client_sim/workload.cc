#include "client_sim/workload.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cstdio>

namespace trainfs::client_sim {
namespace {

constexpr size_t kSharedDirectories = 3;

// The first letter of a name gives the type: d for directories, s for symlinks.
bool isDirectory(const Name& name) {
  return name.name[0] == 'd';
}

std::string anyName(char type, size_t names) {
  return {type, static_cast<char>('0' + below(names))};
}

InodeId find(Process& process, const Name& name) {
  return process.lookup(name).value_or(kNoInode);
}

// Sometimes for long enough that a lease or a hold ends.
void think() {
  if (chance(30)) sleepFor(chance(97) ? upTo(3ms) : upTo(kClientTerm));
}

void readFile(Process& process, InodeId inode) {
  Handle* handle = process.open(inode, O_RDONLY);
  if (handle == nullptr) return;
  process.read(*handle);
  process.close(*handle);
}

// Looks at about `percent` of what is at or below the name.
void inspect(Process& process, const Name& name, unsigned percent) {
  const InodeId inode = find(process, name);
  if (inode == kNoInode) return;
  process.stat(inode);
  if (name.name[0] == 's') return process.readlink(inode, name.name);
  if (chance(percent)) process.getXattr(inode);
  if (!isDirectory(name)) return readFile(process, inode);
  for (const auto& [below, id] : process.list(inode))
    if (chance(percent)) inspect(process, {inode, below}, percent);
}

void changeAttribute(Process& process, InodeId inode) {
  switch (below(6)) {
    case 0:
    case 1:
      return process.chmod(inode);
    case 2:
    case 3:
      return process.chown(inode);
    default:
      return process.setXattr(inode, chance(40));
  }
}

void useAndClose(Process& process, Handle* handle, size_t steps) {
  if (handle == nullptr) return;
  const InodeId inode = vfs::inodeOf(*handle);
  for (; steps != 0; --steps) {
    process.write(*handle, below(Fact::kCells));
    think();
    if (chance(20)) process.runChild(*handle);
    if (chance(10)) process.read(*handle);
    if (chance(10)) process.stat(inode);
    if (chance(5)) process.truncate(inode, below(Fact::kCells + 1));
    if (chance(10)) process.chmod(inode);
    if (chance(10)) process.sync(*handle);
  }
  process.close(*handle);
}

void writeFile(Process& process, const Name& name, size_t steps) {
  const auto found = process.lookup(name);
  if (!found) return;
  useAndClose(process, found == kNoInode ? process.create(name) : process.open(*found, O_RDWR),
              steps);
}

void removeTree(Process& process, const Name& name) {
  const InodeId inode = find(process, name);
  if (inode == kNoInode) return;
  if (isDirectory(name))
    for (const auto& [below, id] : process.list(inode)) removeTree(process, {inode, below});
  process.remove(name, inode, isDirectory(name));
}

// It writes a temporary file and gives it its name, as rsync, git or a lock file's taker does.
bool publishFile(Process& process, const Name& draft, const Name& name, bool mayReplace) {
  removeTree(process, draft);
  Handle* handle = process.lookup(draft) == kNoInode ? process.create(draft) : nullptr;
  if (handle == nullptr) return false;
  const InodeId inode = vfs::inodeOf(*handle);
  if (chance(80)) process.write(*handle, below(Fact::kCells));
  if (chance(15)) process.sync(*handle);
  if (chance(75)) process.close(*std::exchange(handle, nullptr));
  if (chance(20)) process.chmod(inode);
  if (chance(10)) sleepFor(upTo(40ms));  // until its report is queued
  const bool links = chance(mayReplace ? 15 : 50);
  const bool isDone = links ? process.link(inode, name)
                            : process.rename(draft, name, mayReplace ? 0 : RENAME_NOREPLACE);
  if (chance(30)) process.stat(inode);
  if (links && chance(80)) removeTree(process, draft);
  useAndClose(process, handle, below(2));
  return isDone;
}

// Like a careless job, it goes on after errors.
void fillTree(Process& process, const Name& name, bool isTop) {
  InodeId directory = process.makeNode(name, S_IFDIR);
  if (directory == kNoInode) directory = find(process, name);
  if (directory == kNoInode) return;
  for (size_t left = 1 + below(3); left != 0; --left)
    writeFile(process, {directory, anyName('f', 4)}, below(3));
  if (chance(30)) publishFile(process, {directory, "t0"}, {directory, anyName('f', 4)}, true);
  if (chance(20)) process.makeNode({directory, "s0"}, S_IFLNK);
  if (chance(20)) removeTree(process, {directory, anyName('f', 4)});
  if (isTop && chance(30)) fillTree(process, {directory, "d0"}, false);
  if (chance(15)) changeAttribute(process, directory);
  if (chance(15)) process.syncDirectory(directory);
}

}  // namespace

// Only one process at a time renames a name, or changes a checkpoint. So the model knows what a
// rename has moved.
class Workload::Claim {
 public:
  Claim(Workload& workload, const Name& name)
      : all_(workload.claimed_), place_(all_.insert(name)) {}
  ~Claim() {
    if (place_.second) all_.erase(place_.first);
  }
  explicit operator bool() const { return place_.second; }

 private:
  std::set<Name>& all_;
  const std::pair<std::set<Name>::iterator, bool> place_;
};

// A process on another node that fills its caches before a change, and looks again afterwards. One
// recall can hide the lack of another, so it looks at a random part.
class Workload::Witness {
 public:
  Witness(Workload& workload, Process& changer, std::initializer_list<Name> names) {
    const size_t nodes = workload.nodes_.size();
    Node& node = workload.nodes_[(changer.node().facts().node + 1 + below(nodes - 1)) % nodes];
    if (!node.admitsUsers || chance(35)) return;
    process_.emplace(workload.job_, node);
    for (const Name& name : names) {
      const bool isInRoot = name.directory == kRootInode;
      if (!isInRoot &&
          find(*process_, {kRootInode, workload.shared_.at(name.directory)}) == kNoInode)
        continue;
      if (!isInRoot && chance(50)) inodes_.push_back(name.directory);
      if (chance(80)) warm(name);
    }
    for (const InodeId inode : inodes_) process_->stat(inode);
  }

  ~Witness() {
    for (const InodeId inode : inodes_) process_->stat(inode);
    for (const Name& name : names_) process_->lookup(name);
    for (Handle* handle : handles_) {
      process_->read(*handle);
      process_->close(*handle);
    }
  }

 private:
  void warm(const Name& name) {
    names_.push_back(name);
    const InodeId inode = find(*process_, name);
    if (inode == kNoInode) return;
    inodes_.push_back(inode);
    if (isDirectory(name)) {
      if (chance(60)) process_->lookup(names_.emplace_back(Name{inode, anyName('f', 2)}));
    } else if (Handle* handle = chance(50) ? process_->open(inode, O_RDONLY) : nullptr) {
      process_->read(*handles_.emplace_back(handle));
    }
  }

  std::optional<Process> process_;
  std::vector<Name> names_;
  std::vector<InodeId> inodes_;
  std::vector<Handle*> handles_;
};

void Workload::prepare() {
  Process process(job_, nodes_.front());
  for (size_t i = 0; i < kSharedDirectories; ++i) {
    const std::string name = "d" + std::to_string(i);
    const InodeId directory = process.makeNode({kRootInode, name}, S_IFDIR, i % mdts_);
    if (directory == kNoInode) fail("cannot make the shared directories");
    shared_[directory] = name;
  }
}

void Workload::runProcess(Node& node) {
  think();
  waitUntil("a mount", [&] { return node.admitsUsers; });
  Process process(job_, node);
  const Name top{kRootInode, anyName('d', kSharedDirectories)};
  const InodeId directory = find(process, top);
  const InodeId other =
      chance(50) ? directory : find(process, {kRootInode, anyName('d', kSharedDirectories)});
  if (directory == kNoInode || other == kNoInode) return;
  const Name file{directory, anyName('f', 2)};
  const uint64_t choice = below(100);
  if (chance(15)) return publishFiles(process, directory, {other, anyName('f', 2)});
  if (choice < 25) return changeEntry(process, file, {other, anyName('f', 2)});
  if (choice < 55) return changeFile(process, file);
  if (choice < 63) return changeDirectory(process, top);
  if (choice < 80) return saveCheckpoint(process, directory, other);
  if (choice < 88) return workUnderLock(process, directory);
  inspect(process, top, 50);
}

void Workload::changeEntry(Process& process, const Name& name, const Name& other) {
  const Claim first(*this, name), second(*this, other);
  if (!first) return;
  if (find(process, name) == kNoInode) {
    const Witness witness(*this, process, {name});
    useAndClose(process, process.create(name), below(2));
  }
  const Witness witness(*this, process, {name, other});
  if (!second) return removeTree(process, name);
  if (chance(60))
    process.rename(name, other, chance(20) ? RENAME_EXCHANGE : 0);
  else if (const InodeId inode = find(process, name); inode != kNoInode)
    process.link(inode, other);
  if (chance(30)) writeFile(process, other, 1);  // another delegation covers its pages now
}

// The first changes get the client its holds. The witness opens the file before or during them.
void Workload::publishFiles(Process& process, InodeId directory, const Name& name) {
  const Name draft{directory, "p0"}, scratch{name.directory, "p1"};
  const Claim first(*this, draft), second(*this, scratch), third(*this, name);
  if (!first || !second || !third) return;
  const Witness witness(*this, process, {name});
  for (size_t left = 1 + below(3); left != 0; --left) publishFile(process, draft, scratch, true);
  publishFile(process, draft, name, true);
  if (chance(30)) removeTree(process, scratch);
  if (chance(20)) process.syncDirectory(name.directory);
  if (chance(20)) writeFile(process, name, 1);
}

// Several nodes do this to one file at the same time.
void Workload::changeFile(Process& process, const Name& name) {
  InodeId inode = find(process, name);
  if (inode == kNoInode) {
    if (const Claim claim(*this, name); claim) writeFile(process, name, below(3));
    inode = find(process, name);
    if (inode == kNoInode) return;
  }
  const bool removesXattr = chance(6);
  if (removesXattr) process.setXattr(inode, false);
  const Witness witness(*this, process, {name});
  if (removesXattr) return process.setXattr(inode, true);
  if (chance(5)) process.setStripe(inode, false);
  if (chance(40)) return changeAttribute(process, inode);
  if (chance(25)) return process.truncate(inode, below(Fact::kCells + 1));
  Handle* handle = process.open(inode, O_RDWR);
  useAndClose(process, handle, 1 + below(4));
}

void Workload::changeDirectory(Process& process, const Name& name) {
  const InodeId directory = find(process, name);
  if (directory == kNoInode) return;
  const Witness witness(*this, process, {name});
  if (mdts_ > 1 && chance(50)) {
    process.setDirStripe(directory, std::array{"0 1", "1 0", "0", "1"}.at(below(4)));
    const Name file{directory, anyName('f', 2)};
    if (const Claim claim(*this, file); claim) writeFile(process, file, 0);
    if (chance(60)) return;
    const Witness second(*this, process, {name});
    return changeAttribute(process, directory);
  }
  if (chance(10)) return process.setStripe(directory, chance(50));
  if (chance(25)) return process.syncDirectory(directory);
  changeAttribute(process, directory);
}

void Workload::saveCheckpoint(Process& process, InodeId directory, InodeId destination) {
  const Name draft{directory, "draft"}, done{destination, "done"};
  const Claim first(*this, draft), second(*this, done);
  if (!first || !second) return;
  if (find(process, done) != kNoInode) {
    const Witness witness(*this, process, {done});
    removeTree(process, done);
  }
  if (chance(50)) removeTree(process, draft);
  fillTree(process, draft, true);
  think();
  if (chance(85) && process.rename(draft, done)) count("checkpoint");
}

// The first changes get the client a hold, so that it creates the lock file locally.
void Workload::workUnderLock(Process& process, InodeId directory) {
  const Name lock{directory, "lock"}, scratch{directory, anyName('t', 2)};
  for (size_t left = below(4); left != 0; --left) {
    writeFile(process, scratch, 0);
    removeTree(process, scratch);
  }
  const Name draft{directory, "l" + std::to_string(process.node().facts().node)};
  bool isTaken = false;
  if (const Claim claim(*this, draft); claim && chance(50)) {
    isTaken = publishFile(process, draft, lock, false);
  } else if (Handle* handle = process.lookup(lock) == kNoInode ? process.create(lock) : nullptr) {
    process.close(*handle);
    isTaken = true;
  }
  if (!isTaken) {
    count("lock-refused");
    if (chance(30)) removeTree(process, lock);  // its holder may be dead
    return;
  }
  think();
  writeFile(process, scratch, 1);
  removeTree(process, lock);
}

void Workload::unmount(Node& node) {
  node.admitsUsers = false;
  waitUntil("an unused mount", [&] { return node.users == 0; });
  const Model::Scope everything = [](const Change&) { return true; };
  node.unmount([&](bool isWhole) {
    if (!isWhole) {
      if (!node.facts().mayHaveLost(0)) fail("no cause: an unmount reports a loss");
      return job_.model.report({node}, Model::Row::kUnmount, everything);
    }
    count("unmount");
    job_.model.confirm({node}, Model::Row::kUnmount, moment(), everything);
  });
}

void Workload::checkUsable(Node& node) {
  constexpr int kAttemptsMax = 5;
  Process process(job_, node);
  const Name top{kRootInode, anyName('d', kSharedDirectories)};
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    const Name name{find(process, top), "s" + std::to_string(++job_.lastValue)};
    if (name.directory != kNoInode && process.makeNode(name, S_IFLNK) != kNoInode) return;
  }
  fail("no cause: %s stays unusable on n%d", top.name.c_str(), node.facts().node);
}

void Workload::checkTree(Node& node) {
  Process process(job_, node);
  for (const auto& [inode, name] : shared_) inspect(process, {kRootInode, name}, 100);
}

}  // namespace trainfs::client_sim
