// The C functions for connections.
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "client/ops/attribute_ops.h"
#include "library/api/handles.h"

using namespace trainfs;
using namespace trainfs::library;

namespace {

constexpr size_t kUserGroupsMax = 65536;

Identity identityOfProcess() {
  std::vector<uint32_t> groups(std::max(getgroups(0, nullptr), 0));
  groups.resize(std::max(getgroups(static_cast<int>(groups.size()), groups.data()), 0));
  return {geteuid(), getegid(), std::move(groups)};
}

// umask(2) cannot read the mask without changing it for the host's other threads.
uint32_t umaskOfProcess() {
  std::ifstream status("/proc/self/status");
  for (std::string line; std::getline(status, line);)
    if (line.starts_with("Umask:")) return std::strtoul(line.c_str() + 6, nullptr, 8);
  return S_IWGRP | S_IWOTH;
}

// A child process reads the key again, perhaps in another working directory.
void chooseKeyFile(Options& options) {
  const char* fromEnvironment = secure_getenv("TRAINFS_KEY");
  if (options.keyFile.empty() && fromEnvironment != nullptr) options.keyFile = fromEnvironment;
  std::error_code ignored;
  if (!options.keyFile.empty())
    options.keyFile = std::filesystem::absolute(options.keyFile, ignored);
}

Task<Result<client::FsStats>> fetchFsStats(Call& call, const Found& found) {
  co_return co_await call.start<client::FsStats>(client::ops::statfs, found.id());
}

}  // namespace

const char* trainfs_version() {
  return TRAINFS_VERSION;
}

const char* trainfs_last_error() {
  return lastError().c_str();
}

void trainfs_shutdown() {
  endSessionsAtExit();
}

int trainfs_connect(const char* source, const char* options, trainfs_volume** volume) {
  if (source == nullptr || volume == nullptr) return -EFAULT;
  return guarded([&]() -> int64_t {
    Options parsed;
    lastError() = parseOptions(source, options != nullptr ? options : "", parsed);
    if (!lastError().empty()) return -EINVAL;
    chooseKeyFile(parsed);
    auto connection = std::make_shared<Connection>(std::move(parsed));
    if (const auto session = connection->session(); !session) return returnCode(session);
    *volume = new trainfs_volume{std::move(connection), identityOfProcess(), umaskOfProcess()};
    return 0;
  });
}

int trainfs_as_user(trainfs_volume* volume, uint32_t uid, uint32_t gid, const uint32_t* groups,
                    size_t groupCount, trainfs_volume** other) {
  if (volume == nullptr || other == nullptr || (groups == nullptr && groupCount != 0))
    return -EFAULT;
  if (groupCount > kUserGroupsMax || uid == UINT32_MAX || gid == UINT32_MAX) return -EINVAL;
  return guarded([&]() -> int64_t {
    const auto session = volume->connection->session();
    if (!session) return returnCode(session);
    Identity wanted{uid, gid, {groups, groups + groupCount}};
    if (geteuid() != 0 && !(*session)->hasKey()) {
      const Identity own = identityOfProcess();
      const Credentials credentials{own.uid, own.gid, own.groups};
      const auto isOwn = [&](uint32_t group) { return credentials.isInGroup(group); };
      if (uid != own.uid || !isOwn(gid) || !std::ranges::all_of(wanted.groups, isOwn))
        return -EPERM;
    }
    *other = new trainfs_volume{volume->connection, std::move(wanted), volume->umask.load()};
    return 0;
  });
}

int trainfs_disconnect(trainfs_volume* volume) {
  return guarded([&] {
    delete volume;
    return 0;
  });
}

int trainfs_umask(trainfs_volume* volume, uint32_t mask) {
  return volume == nullptr ? -EFAULT : static_cast<int>(volume->umask.exchange(mask & ACCESSPERMS));
}

int trainfs_uuid(trainfs_volume* volume, char* buffer, size_t size) {
  if (volume == nullptr) return -EFAULT;
  return guarded([&] {
    const auto session = volume->connection->session();
    return session ? returnCode(copyOut((*session)->uuid(), buffer, size)) : returnCode(session);
  });
}

int trainfs_statfs(trainfs_volume* volume, const char* path, struct trainfs_statfs* result) {
  if (result == nullptr) return -EFAULT;
  return guarded([&] {
    const auto stats = runOn<client::FsStats>({volume, nullptr, path}, fetchFsStats);
    if (stats) {
      *result = {stats->totalBytes, stats->freeBytes, stats->availableBytes, stats->files,
                 stats->freeFiles};
    }
    return returnCode(stats);
  });
}
