// The C functions of trainfs_agent.h that name inodes. They check no permissions, so only the key
// limits them.
#include <fcntl.h>
#include <sys/stat.h>

#include <climits>
#include <span>
#include <utility>

#include "client/cache/attribute_view.h"
#include "client/ops/attribute_ops.h"
#include "client/ops/namespace_ops.h"
#include "library/agent/trainfs_agent.h"
#include "library/api/handles.h"
#include "library/ops/attributes.h"
#include "library/ops/listing.h"

using namespace trainfs;
using namespace trainfs::library;

namespace {

constexpr const char* kFolderKeyXattr = "trusted.trainfs.folder";

// A request to an MDT that does not exist would wait for ever.
bool mayExist(const Call& call, InodeId inode) {
  return inode != kNoInode && call.client().knowsMdt(inode.birthMdt());
}

// Runs act(call), which returns a Task<Result<T>>.
template <typename T, typename Act>
Result<T> runOnInode(const trainfs_volume& volume, InodeId inode, const Act& act) {
  return runCall<T>(volume.actor(), [&](Call& call) {
    return mayExist(call, inode) ? act(call) : ready<T>(Errno(ESTALE));
  });
}

Task<Result<Found>> findByNumber(Call& call, InodeId inode) {
  return call.refresh(call.client().inodes().obtain(inode));
}

Task<Result<FilePtr>> openByNumber(Call& call, InodeId inode, int flags) {
  if (const auto writable = call.mayChange(); !writable && (flags & O_ACCMODE) != O_RDONLY)
    co_return writable.error();
  auto file = co_await openInode(call, inode, flags);
  if (!file) co_return file;
  const uint32_t mode = client::AttributeView(*(*file)->inode()).lastKnown().mode;
  // A recall may have overtaken the reply, which leaves the mode unknown.
  if (mode == 0 || S_ISREG(mode) || S_ISDIR(mode)) co_return file;
  co_return Errno(S_ISLNK(mode) ? ELOOP : ENXIO);
}

// None if the name does not exist.
Task<Result<Found>> findEntry(Call& call, InodeId directory, std::string name) {
  if (name.empty() || name == "." || name == ".." || name.find('/') != std::string::npos)
    co_return Errno(EINVAL);
  call.session().keepDirectory(
      Pin(call.client().inodes(), call.client().inodes().obtain(directory)));
  co_return co_await lookUp(call, directory, std::move(name));
}

// ESTALE: another client has just created it.
Task<Result<InodeId>> obtainDirectory(Call& call, InodeId parent, std::string name,
                                      SetAttrOp wanted) {
  const auto found = co_await findEntry(call, parent, name);
  if (!found) co_return found.error();
  if (*found && !S_ISDIR(found->attributes.mode)) co_return Errno(ENOTDIR);
  if (*found) co_return found->id();
  if (const auto writable = call.mayChange(); !writable) co_return writable.error();
  // It has its owners from the start, in case this process dies.
  const Identity owner{wanted.uid, wanted.gid, {}};
  auto replied = call.reply<client::ops::Entry>();
  client::ops::makeNode(std::make_shared<client::CallContext>(call.client(), owner, 0),
                        {.parent = parent, .name = std::move(name), .mode = S_IFDIR | wanted.mode},
                        replied.callback());
  auto entry = co_await replied;
  if (!entry) co_return entry.error() == Errno(EEXIST) ? Errno(ESTALE) : entry.error();
  const Pin pin(call.client().inodes(), std::move(entry->inode));
  call.session().keepDirectory(pin);
  const Attributes& made = entry->taken.attributes;
  wanted.inode = made.inode;
  // The parent's set-group-ID bit and default ACL have applied.
  wanted.mask = (made.gid != wanted.gid ? kSetGid : 0U) |
                ((made.mode & ALLPERMS) != wanted.mode ? kSetMode : 0U);
  if (wanted.mask == 0) co_return made.inode;
  const auto changed =
      co_await call.start<client::Inodes::Taken>(client::ops::setAttributes, pin.get(), wanted);
  if (!changed) co_return changed.error();
  co_return made.inode;
}

// The agent may run as any user.
client::CallPtr contextOfRoot(const Call& call) {
  return std::make_shared<client::CallContext>(call.client(), Identity{0, 0, {}}, 0);
}

Task<Status> removeSubdirectory(Call& call, client::RmdirOp op) {
  if (const auto writable = call.mayChange(); !writable) co_return writable.error();
  const auto found = co_await findEntry(call, op.parent, op.name);
  if (!found) co_return found.error();
  auto replied = call.reply<Done>();
  client::ops::rmdir(contextOfRoot(call), op, replied.callback());
  co_return co_await replied;
}

Task<Result<size_t>> readEntriesAfter(Call& call, InodeId directory, uint64_t& cookie,
                                      std::span<trainfs_dirent> entries) {
  library::Listing listing(call.client(), directory, false);
  co_return co_await listing.read(call, cookie, entries);
}

Task<Result<std::string>> readFolderKey(Call& call, InodeId directory) {
  std::string name = kFolderKeyXattr;
  co_return co_await call.start<std::string>(client::ops::getXattr, directory, std::move(name));
}

Task<Status> writeFolderKey(Call& call, InodeId directory, std::string key) {
  if (const auto writable = call.mayChange(); !writable) co_return writable.error();
  auto replied = call.reply<Done>();
  client::ops::setXattr(contextOfRoot(call),
                        {.inode = directory, .name = kFolderKeyXattr, .value = std::move(key)},
                        replied.callback());
  co_return co_await replied;
}

Task<Result<std::string>> pathBelow(Call& call, InodeId inode, InodeId top) {
  for (NameCursor after;;) {
    auto replied = call.reply<NamesPage>();
    call.client().mds().names(inode, top, after, replied.callback());
    const auto page = co_await replied;
    if (!page) co_return client::isGone(page.errnoOrZero()) ? Errno(ENOENT) : page.error();
    for (const auto& name : page->names)
      if (!name.path.empty()) co_return name.path.substr(1);
    if (page->end) co_return Errno(page->names.empty() ? ENOENT : ENAMETOOLONG);
    after = page->next;
  }
}

int exportFound(const Result<Found>& found, struct trainfs_stat* result) {
  if (!found) return -found.error().code();
  if (!*found) return -ENOENT;
  *result = describe(*found);
  return 0;
}

}  // namespace

int trainfs_agent_open(trainfs_volume* volume, uint64_t inode, int flags, trainfs_file** file) {
  if (volume == nullptr || file == nullptr) return -EFAULT;
  if (flags != O_RDONLY && flags != O_RDWR) return -EINVAL;
  return guarded([&] {
    const InodeId id{inode};
    auto opened = runOnInode<FilePtr>(
        *volume, id, [&](Call& call) { return openByNumber(call, id, flags | O_NOATIME); });
    if (!opened) return returnCode(opened);
    *file = new trainfs_file{volume->actor(), id, flags | O_NOATIME};
    return returnCode((*file)->ofProcess.get([&] { return std::move(opened); }));
  });
}

int trainfs_agent_stat(trainfs_volume* volume, uint64_t inode, struct trainfs_stat* result) {
  if (volume == nullptr || result == nullptr) return -EFAULT;
  return guarded([&] {
    const auto act = [&](Call& call) { return findByNumber(call, InodeId{inode}); };
    return exportFound(runOnInode<Found>(*volume, InodeId{inode}, act), result);
  });
}

int trainfs_agent_lookup(trainfs_volume* volume, uint64_t directory, const char* name,
                         struct trainfs_stat* result) {
  if (volume == nullptr || name == nullptr || result == nullptr) return -EFAULT;
  return guarded([&] {
    const auto act = [&](Call& call) { return findEntry(call, InodeId{directory}, name); };
    return exportFound(runOnInode<Found>(*volume, InodeId{directory}, act), result);
  });
}

int trainfs_agent_mkdir(trainfs_volume* volume, uint64_t directory, const char* name, uint32_t uid,
                        uint32_t gid, uint32_t mode, uint64_t* inode) {
  if (volume == nullptr || name == nullptr || inode == nullptr) return -EFAULT;
  return guarded([&] {
    const SetAttrOp wanted{.mode = mode & ALLPERMS, .uid = uid, .gid = gid};
    const auto obtained = runOnInode<InodeId>(*volume, InodeId{directory}, [&](Call& call) {
      return retryStale<InodeId>(
          [&] { return obtainDirectory(call, InodeId{directory}, name, wanted); });
    });
    if (obtained) *inode = obtained->value;
    return returnCode(obtained);
  });
}

int trainfs_agent_rmdir(trainfs_volume* volume, uint64_t directory, const char* name,
                        uint64_t inode) {
  if (volume == nullptr || name == nullptr) return -EFAULT;
  return guarded([&] {
    const client::RmdirOp op{.parent = InodeId{directory}, .name = name, .meant = InodeId{inode}};
    const auto act = [&](Call& call) { return removeSubdirectory(call, op); };
    return returnCode(runOnInode<Done>(*volume, op.parent, act));
  });
}

int trainfs_agent_readdir(trainfs_volume* volume, uint64_t directory, uint64_t* cookie,
                          struct trainfs_dirent* entries, size_t count) {
  if (volume == nullptr || cookie == nullptr || entries == nullptr) return -EFAULT;
  if (count == 0 || count > INT_MAX) return -EINVAL;
  return guarded([&] {
    return returnCode(runOnInode<size_t>(*volume, InodeId{directory}, [&](Call& call) {
      return readEntriesAfter(call, InodeId{directory}, *cookie, {entries, count});
    }));
  });
}

int trainfs_agent_get_folder(trainfs_volume* volume, uint64_t directory, char* buffer,
                             size_t size) {
  if (volume == nullptr) return -EFAULT;
  return guarded([&] {
    const auto act = [&](Call& call) { return readFolderKey(call, InodeId{directory}); };
    const auto key = runOnInode<std::string>(*volume, InodeId{directory}, act);
    return returnCode(copyOut(key, buffer, size));
  });
}

int trainfs_agent_set_folder(trainfs_volume* volume, uint64_t directory, const char* key) {
  if (volume == nullptr || key == nullptr) return -EFAULT;
  return guarded([&] {
    const auto act = [&](Call& call) { return writeFolderKey(call, InodeId{directory}, key); };
    return returnCode(runOnInode<Done>(*volume, InodeId{directory}, act));
  });
}

int trainfs_agent_path(trainfs_volume* volume, uint64_t inode, uint64_t top, char* buffer,
                       size_t size) {
  if (volume == nullptr) return -EFAULT;
  return guarded([&] {
    const auto path = runOnInode<std::string>(*volume, InodeId{inode}, [&](Call& call) {
      return pathBelow(call, InodeId{inode}, InodeId{top});
    });
    return returnCode(copyOut(path, buffer, size));
  });
}
