#include "tfs/volume/volume.h"

#include <linux/fs.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <deque>

#include "admin/cluster/failure.h"
#include "admin/cluster/key_choice.h"
#include "admin/output/progress.h"
#include "auth/keyring.h"
#include "client/ops/attribute_ops.h"
#include "library/agent/bucket_call.h"
#include "library/api/handles.h"
#include "library/ops/attributes.h"
#include "library/ops/listing.h"
#include "library/ops/names.h"

namespace trainfs::tfs {
namespace {

using library::Call;
using library::Found;

constexpr uint32_t kVolumeConnectSeconds = 15;  // as other commands wait for an election
constexpr size_t kEntriesPerRead = 64;
constexpr int kVolumeLinksMax = 40;  // as Linux

library::Options volumeOptions(const Mount& fileSystem) {
  library::Options options;
  const auto root = fileSystem.source.substr(0, fileSystem.source.find(":/") + 2);
  if (auto wrong = library::parseOptions(root + fileSystem.fsname, "noatime", options);
      !wrong.empty())
    throw Failure(EINVAL, fileSystem.source + ": " + wrong);
  const auto choice = chooseKey(fileSystem);
  if (!choice.error.empty()) throw Failure(EPERM, choice.error);
  // The root of its session would be that directory, and a path would name another file.
  if (const auto key = ownKey(fileSystem); key && key->isLimitedToDirectory())
    throw Failure(EPERM, "a key that is limited to a directory needs a mount; " +
                             keyAdvice(fileSystem, true));
  if (choice.keyring) options.keyFile = choice.keyring->file();
  options.soft = true;
  options.connectTimeoutSeconds = kVolumeConnectSeconds;
  options.localReads = false;
  options.dataWorkers = 1;
  return options;
}

client::Identity volumeIdentity(const Mount& fileSystem) {
  if (const auto key = ownKey(fileSystem); key && key->role == auth::Role::kAdmin)
    return {0, 0, {}};
  std::vector<uint32_t> groups(std::max(getgroups(0, nullptr), 0));
  groups.resize(std::max(getgroups(static_cast<int>(groups.size()), groups.data()), 0));
  return {geteuid(), getegid(), std::move(groups)};
}

Result<VolumeFile> volumeFileOf(const Result<Found>& found) {
  if (!found) return found.error();
  if (!*found) return Errno(ENOENT);
  const Attributes& inode = found->attributes;
  return VolumeFile{found->id(), inode.mode, inode.links, inode.project, inode.flags};
}

// The library would resolve an absolute link from the root of the file system. On a mount it leads
// to a path of the node.
Task<Result<Found>> findWithoutAbsoluteLinks(Call& call, std::string path, bool followsLast) {
  int links = 0;
  for (size_t start = 0;;) {
    const size_t end = std::min(path.find('/', path.find_first_not_of('/', start)), path.size());
    const bool isLast = end == path.size();
    auto found = co_await library::find(call, path.substr(0, end), library::LastLink::kKeep);
    if (!found) co_return found.error();
    if (!S_ISLNK(found->attributes.mode) || (isLast && !followsLast)) {
      if (isLast) co_return std::move(found);
      start = end;
      continue;
    }
    const auto target = co_await library::linkTarget(call, found->id());
    if (!target) co_return target.error();
    if (target->starts_with('/')) co_return Errno(EXDEV);
    if (++links > kVolumeLinksMax) co_return Errno(ELOOP);
    path = path.substr(0, start) + "/" + *target + path.substr(end);
  }
}

// Runs act(call, found), which returns a Task<Result<T>>, if the caller is root.
template <typename T, typename Act>
Task<Result<T>> actAsRoot(Call& call, InodeId inode, const Act& act) {
  if (!call.isRoot()) co_return Errno(EPERM);
  const auto found = co_await call.refresh(call.client().inodes().obtain(inode));
  if (!found) co_return found.errnoOrZero() == ESTALE ? Errno(ENOENT) : found.error();
  co_return co_await act(call, *found);
}

Task<Status> storeProject(Call& call, const Found& found, uint32_t project, bool inherits) {
  if (const auto writable = call.mayChange(); !writable) co_return writable;
  const uint32_t others = found.attributes.flags & ~(FS_PROJINHERIT_FL | kInodeMarks);
  const SetAttrOp op{.inode = found.id(),
                     .mask = kSetFlags | kSetProject,
                     .flags = others | (inherits ? FS_PROJINHERIT_FL : 0),
                     .project = project};
  co_return co_await call.start<Done>(client::ops::setAttributesAndInvalidate, found.inode(), op);
}

Task<Result<std::vector<NameOf>>> fetchNames(Call& call, InodeId inode) {
  if (!call.isRoot()) co_return Errno(EPERM);
  std::vector<NameOf> names;
  for (NameCursor after;;) {
    auto replied = call.reply<NamesPage>();
    call.client().mds().names(inode, call.client().inodes().root(), after, replied.callback());
    const auto page = co_await replied;
    if (!page) co_return page.error();
    for (const auto& each : page->names) names.push_back({each.parent, each.name, each.path});
    if (page->end) co_return names;
    after = page->next;
  }
}

// A directory on the way down.
struct WalkLevel {
  WalkLevel(client::Client& client, InodeId directory, std::string path)
      : directory(directory), path(std::move(path)), listing(client, directory, true) {}

  const InodeId directory;
  const std::string path;
  library::Listing listing;
  uint64_t cookie = 0;
  std::deque<std::string> names;  // that have been read, and not visited
};

Task<Result<size_t>> readLevel(Call& call, WalkLevel& level) {
  const auto found = co_await call.refresh(call.client().inodes().obtain(level.directory));
  if (!found) co_return found.errnoOrZero() == ESTALE ? Errno(ENOENT) : found.error();
  if (const auto allowed = co_await call.may(*found, kMayRead | kMayExecute); !allowed)
    co_return allowed.error();
  std::vector<trainfs_dirent> entries(kEntriesPerRead);
  const auto count = co_await level.listing.read(call, level.cookie, entries);
  for (size_t i = 0; count && i < *count; ++i) level.names.emplace_back(entries[i].name);
  co_return count;
}

}  // namespace

struct Volume::State {
  library::Actor actor;
  library::SessionPtr session;

  template <typename T, typename Make>
  Result<T> run(const Make& make) {
    return library::runCall<T>(actor, make);
  }
  template <typename T, typename Act>
  Result<T> runAsRoot(InodeId inode, const Act& act) {
    return run<T>([&](Call& call) { return actAsRoot<T>(call, inode, act); });
  }
};

Volume::Volume(const Mount& fileSystem) : state_(std::make_unique<State>()) {
  // The client's failures reach the caller as errors, so its log would only repeat them.
  spdlog::set_level(spdlog::level::off);
  state_->actor = {std::make_shared<library::Connection>(volumeOptions(fileSystem)),
                   volumeIdentity(fileSystem)};
  const auto session = state_->actor.connection->session();
  // The MDS's advice on reserved ports is for mounts.
  if (session.errnoOrZero() == EACCES && geteuid() != 0 &&
      library::lastError().find("reserved-port") != std::string::npos)
    throw Failure(EPERM, "this command needs root or an admin key; " + keyAdvice(fileSystem, true));
  if (session.errnoOrZero() == EACCES)
    throw Failure(EPERM, library::lastError() + "; " + keyAdvice(fileSystem, true));
  if (!session) throw Failure(ENOTCONN, library::lastError());
  state_->session = *session;
}

Volume::~Volume() = default;

Result<VolumeFile> Volume::find(const std::string& path, bool followsLink) {
  return volumeFileOf(library::runMetadataCall<Found>(state_->actor, [&](Call& call) {
    return findWithoutAbsoluteLinks(call, path, followsLink);
  }));
}

Result<VolumeFile> Volume::lookUp(InodeId directory, const std::string& name) {
  const auto file = volumeFileOf(
      state_->run<Found>([&](Call& call) { return library::lookUp(call, directory, name); }));
  return file.errnoOrZero() == ESTALE ? Errno(ENOENT) : file;
}

Result<std::vector<NameOf>> Volume::names(InodeId inode) {
  return state_->run<std::vector<NameOf>>([&](Call& call) { return fetchNames(call, inode); });
}

Result<std::vector<std::string>> Volume::firstNames(InodeId directory) {
  WalkLevel level(state_->session->client(), directory, "");
  const auto count = state_->run<size_t>([&](Call& call) { return readLevel(call, level); });
  if (!count) return count.error();
  return std::vector<std::string>(level.names.begin(), level.names.end());
}

void Volume::walk(const VolumeFile& top, const std::string& shownAs, const Visitor& visit,
                  const Complaint& complain) {
  Progress progress("files");
  std::deque<WalkLevel> levels;
  const auto look = [&](const std::string& path, const VolumeFile& file) {
    progress.look();
    if (visit(path, file, levels.size()) && S_ISDIR(file.mode))
      levels.emplace_back(state_->session->client(), file.inode, path);
  };
  look(shownAs, top);
  while (!levels.empty()) {
    WalkLevel& level = levels.back();
    if (level.names.empty()) {
      const auto count = state_->run<size_t>([&](Call& call) { return readLevel(call, level); });
      if (!count && count.errnoOrZero() != ENOENT) complain(level.path, count.errnoOrZero());
      if (level.names.empty()) levels.pop_back();
      continue;
    }
    const std::string name = std::move(level.names.front());
    level.names.pop_front();
    const std::string path = level.path + (level.path.ends_with('/') ? "" : "/") + name;
    if (const auto file = lookUp(level.directory, name))
      look(path, *file);
    else if (file.errnoOrZero() != ENOENT)
      complain(path, file.errnoOrZero());
  }
}

int Volume::setProject(InodeId inode, uint32_t project, bool inherits) {
  const auto store = [&](Call& call, const Found& found) {
    return storeProject(call, found, project, inherits);
  };
  return state_->runAsRoot<Done>(inode, store).errnoOrZero();
}

int Volume::setXattr(InodeId inode, const std::string& name, const std::string& value) {
  const auto store = [&](Call& call, const Found& found) {
    return library::writeXattr(call, found, {.name = name, .value = value});
  };
  return state_->runAsRoot<Done>(inode, store).errnoOrZero();
}

int Volume::removeXattr(InodeId inode, const std::string& name) {
  const auto remove = [&](Call& call, const Found& found) {
    return library::removeXattr(call, found, name);
  };
  return state_->runAsRoot<Done>(inode, remove).errnoOrZero();
}

int Volume::makeDirectory(const std::string& path) {
  const auto make = [&](Call& call) {
    return library::makeNode(call, path, {.mode = S_IFDIR | 0755});
  };
  return library::runMetadataCall<Done>(state_->actor, make).errnoOrZero();
}

int Volume::removeFile(const std::string& path) {
  const auto remove = [&](Call& call) { return library::removeFile(call, path); };
  return library::runMetadataCall<Done>(state_->actor, remove).errnoOrZero();
}

int Volume::callBucket(InodeId inode, std::string_view request, std::string& reply) {
  trainfs_volume volume{state_->actor.connection, state_->actor.identity, state_->actor.umask};
  return -library::callBucket(&volume, inode.value, request, reply);
}

Result<std::string> Volume::getXattr(InodeId inode, const std::string& name) {
  return state_->runAsRoot<std::string>(
      inode, [&](Call& call, const Found& found) { return library::readXattr(call, found, name); });
}

}  // namespace trainfs::tfs
