// The operations that change names and attributes.
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "gateway/operations.h"
#include "trainfs/types.h"

namespace trainfs::gateway {
namespace {

void respondBoolean(const Context& context, bool value) {
  context.http.respondJson({{"boolean", value}});
}

void respondAfter(const Context& context, int result) {
  context.volume.check(result, context.request.path());
  context.http.respond(200);
}

// It removes symbolic links, and never follows them.
void removeTree(const UserVolume& volume, const std::string& path, uint32_t mode, bool recursive) {
  if (S_ISDIR(mode) && recursive) {
    volume.forEachEntry(path, 0, [&](const trainfs_dirent& entry) {
      removeTree(volume, childOf(path, entry.name), entry.stat.mode, true);
    });
  }
  const int result = (S_ISDIR(mode) ? trainfs_rmdir : trainfs_unlink)(volume.get(), path.c_str());
  if (result != -ENOENT) volume.check(result, path);
}

trainfs_time timeParameter(const Request& request, const char* name) {
  const int64_t given = request.number(name, -1).value_or(-1);
  if (given == -1) return {0, UTIME_OMIT};
  return {given / 1000, given % 1000 * 1'000'000};
}

}  // namespace

void ensureDirectory(const UserVolume& volume, const std::string& path, uint32_t mode) {
  int result = trainfs_mkdir(volume.get(), path.c_str(), mode);
  if (result == -ENOENT && path != "/") {
    ensureDirectory(volume, parentOf(path), 0755);
    result = trainfs_mkdir(volume.get(), path.c_str(), mode);
  }
  if (result != -EEXIST || !S_ISDIR(volume.stat(path).mode)) volume.check(result, path);
}

void makeDirectories(const Context& context) {
  ensureDirectory(context.volume, context.request.path(),
                  context.request.permission().value_or(0755));
  respondBoolean(context, true);
}

// Without "renameoptions", HDFS reports most failures as false.
void renamePath(const Context& context) {
  const UserVolume& volume = context.volume;
  const std::string& from = context.request.path();
  const auto destination = context.request.text("destination");
  if (!destination) throw invalidArgument("RENAME needs the parameter \"destination\"");
  std::string to = normalPath(*destination);
  const auto options = context.request.words("renameoptions", {"none", "overwrite", "to_trash"});
  if (!options.empty()) {
    const bool overwrites = options.contains("overwrite");
    const int result =
        trainfs_rename(volume.get(), from.c_str(), to.c_str(), overwrites ? 0 : RENAME_NOREPLACE);
    volume.check(result, result == -EEXIST || result == -ENOTEMPTY ? to : from);
    return context.http.respond(200);
  }
  if (const auto target = volume.tryStat(to); target && S_ISDIR(target->mode) && to != from)
    to = childOf(to, from.substr(from.rfind('/') + 1));
  if (to == from) return respondBoolean(context, volume.tryStat(from).has_value());
  const int result = trainfs_rename(volume.get(), from.c_str(), to.c_str(), RENAME_NOREPLACE);
  constexpr std::array kRefusals{ENOENT, EEXIST, ENOTDIR, EINVAL, EBUSY};
  if (std::ranges::count(kRefusals, -result) == 0) volume.check(result, from);
  respondBoolean(context, result == 0);
}

void deletePath(const Context& context) {
  const std::string& path = context.request.path();
  const bool recursive = context.request.flag("recursive");
  const auto status = context.volume.tryStat(path, TRAINFS_NOFOLLOW);
  if (!status || path == "/") return respondBoolean(context, false);
  // The attempt also checks the right to remove the directory, before anything in it is gone.
  const int result = S_ISDIR(status->mode) ? trainfs_rmdir(context.volume.get(), path.c_str()) : 0;
  if (result != -ENOTEMPTY) context.volume.check(result, path);
  if (!S_ISDIR(status->mode) || result != 0)
    removeTree(context.volume, path, status->mode, recursive);
  respondBoolean(context, true);
}

void truncateFile(const Context& context) {
  const std::string& path = context.request.path();
  const auto length = context.request.number("newlength", 0);
  if (!length || static_cast<uint64_t>(*length) > context.volume.stat(path).size)
    throw invalidArgument("TRUNCATE needs a \"newlength\" of at most the size of " + path);
  context.volume.check(trainfs_truncate(context.volume.get(), nullptr, path.c_str(), *length),
                       path);
  respondBoolean(context, true);
}

void setPermission(const Context& context) {
  const std::string& path = context.request.path();
  const uint32_t mode = context.request.permission().value_or(0755);
  // The protocol cannot express this bit, on which the group of new entries depends.
  const FileStatus status = context.volume.stat(path);
  const uint32_t kept = S_ISDIR(status.mode) ? status.mode & S_ISGID : 0;
  respondAfter(context, trainfs_chmod(context.volume.get(), nullptr, path.c_str(), mode | kept));
}

void setOwner(const Context& context) {
  const auto owner = context.request.text("owner"), group = context.request.text("group");
  if (!owner && !group) throw invalidArgument("SETOWNER needs an \"owner\" or a \"group\"");
  const auto account = owner ? findAccount(*owner) : std::nullopt;
  const auto gid = group ? findGroup(*group) : std::nullopt;
  if (owner && !account) throw invalidArgument("The gateway's node knows no user '" + *owner + "'");
  if (group && !gid) throw invalidArgument("The gateway's node knows no group '" + *group + "'");
  respondAfter(context,
               trainfs_chown(context.volume.get(), nullptr, context.request.path().c_str(), 0,
                             account ? account->uid : UINT32_MAX, gid.value_or(UINT32_MAX)));
}

void setTimes(const Context& context) {
  const std::array times{timeParameter(context.request, "accesstime"),
                         timeParameter(context.request, "modificationtime")};
  respondAfter(context, trainfs_utimens(context.volume.get(), nullptr,
                                        context.request.path().c_str(), 0, times.data()));
}

void setReplication(const Context& context) {
  const std::string& path = context.request.path();
  const auto copies = context.request.number("replication", 1);
  if (!copies || *copies > kCopiesMax)
    throw invalidArgument("SETREPLICATION needs a \"replication\" from 1 to 3");
  if (!S_ISREG(context.volume.stat(path).mode)) return respondBoolean(context, false);
  const int result = trainfs_set_copies(context.volume.get(), path.c_str(), *copies);
  if (const std::string reason = trainfs_last_error(); result != 0 && !reason.empty())
    throw RemoteError(403, "java.io.IOException", path + ": " + reason);
  context.volume.check(result, path);
  respondBoolean(context, true);
}

}  // namespace trainfs::gateway
