// OPEN, CREATE and APPEND. The protocol redirects each to a data node, which is this gateway too.
#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <random>

#include "gateway/operations.h"
#include "trainfs/types.h"

namespace trainfs::gateway {
namespace {

// All the memory that a transfer needs, besides the library's read-ahead.
constexpr size_t kTransferBytes = 2 * kMiB;

// True: this was the first of the two requests.
bool redirects(const Context& context) {
  if (context.request.flag("data")) return false;
  const std::string url = context.http.urlWith("data=true");
  if (context.request.flag("noredirect")) {
    context.http.respondJson({{"Location", url}});
  } else {
    context.http.respond(307, {}, "Location: " + url + "\r\n");
  }
  return true;
}

FileStatus statusOf(const Context& context, trainfs_file* file) {
  FileStatus status{};
  context.volume.check(trainfs_stat(nullptr, file, nullptr, 0, &status), context.request.path());
  return status;
}

// The data is durable when it returns.
void receiveInto(const Context& context, trainfs_file* file) {
  const std::string& path = context.request.path();
  const auto buffer = std::make_unique_for_overwrite<char[]>(kTransferBytes);
  uint64_t offset = 0;
  while (const size_t bytes = context.http.readBody({buffer.get(), kTransferBytes})) {
    for (size_t done = 0; done < bytes;) {
      const int64_t written =
          trainfs_pwrite(file, buffer.get() + done, bytes - done, offset + done);
      done += context.volume.check(written == 0 ? -EIO : written, path);
    }
    offset += bytes;
  }
  context.volume.check(trainfs_fsync(file), path);
}

// It ends like the real name, so that the rules of the tiers place the file by its type.
std::string uploadPath(const std::string& path) {
  constexpr size_t kKeptBytes = 200;
  const size_t begin =
      std::max(path.rfind('/') + 1, path.size() - std::min(path.size(), kKeptBytes));
  std::random_device random;
  return childOf(parentOf(path),
                 fmt::format(".upload-{:08x}{:08x}.{}", random(), random(), path.substr(begin)));
}

void checkCreate(const Context& context) {
  const std::string& path = context.request.path();
  const UserVolume& volume = context.volume;
  if (const auto existing = volume.tryStat(path)) {
    if (S_ISDIR(existing->mode) || !context.request.flag("overwrite")) volume.check(-EEXIST, path);
    volume.check(trainfs_access(volume.get(), path.c_str(), W_OK), path);
  }
  std::string ancestor = parentOf(path);
  while (ancestor != "/" && !volume.tryStat(ancestor)) ancestor = parentOf(ancestor);
  volume.check(trainfs_access(volume.get(), (ancestor + "/").c_str(), W_OK | X_OK), path);
}

}  // namespace

void openFile(const Context& context) {
  const std::string& path = context.request.path();
  uint64_t offset = context.request.number("offset", 0).value_or(0);
  const uint64_t length = context.request.number("length", 0).value_or(INT64_MAX);
  const FileHandle file = context.volume.open(path, O_RDONLY);
  const uint64_t size = statusOf(context, file.get()).size;
  if (offset > size)
    throw RemoteError(403, "java.io.IOException",
                      fmt::format("Offset={} is beyond the end of {}, at {}", offset, path, size));
  if (redirects(context)) return;
  const uint64_t end = offset + std::min(length, size - offset);
  const auto buffer = std::make_unique_for_overwrite<char[]>(kTransferBytes);
  do {
    const size_t wanted = std::min<uint64_t>(kTransferBytes, end - offset);
    const size_t bytes =
        context.volume.check(trainfs_pread(file.get(), buffer.get(), wanted, offset), path);
    if (bytes < wanted)
      throw RemoteError(403, "java.io.EOFException", path + " was truncated while it was read");
    // Only now, so that an error of the first read gets a proper response.
    if (context.http.status() == 0) context.http.beginData(end - offset);
    context.http.sendData({buffer.get(), bytes});
    offset += bytes;
  } while (offset < end);
}

// The file gets its name when it is complete, so a failed upload replaces nothing.
void createFile(const Context& context) {
  const Request& request = context.request;
  const UserVolume& volume = context.volume;
  const std::string& path = request.path();
  const uint32_t mode = request.permission().value_or(0644);
  const auto copies = request.number("replication", 1);
  const int flags = request.flag("overwrite") ? 0 : RENAME_NOREPLACE;
  checkCreate(context);
  if (redirects(context)) return;
  ensureDirectory(volume, parentOf(path), 0755);
  const std::string upload = uploadPath(path);
  const FileHandle file = volume.open(upload, O_WRONLY | O_CREAT | O_EXCL, mode);
  try {
    // Clients send their default, which a small cluster may be unable to provide.
    if (copies && trainfs_set_copies(volume.get(), upload.c_str(),
                                     std::min<int64_t>(*copies, kCopiesMax)) != 0)
      spdlog::debug("{} gets the default number of copies: {}", path, trainfs_last_error());
    receiveInto(context, file.get());
    volume.check(trainfs_rename(volume.get(), upload.c_str(), path.c_str(), flags), path);
  } catch (...) {
    trainfs_unlink(volume.get(), upload.c_str());
    throw;
  }
  const std::string url = context.http.urlWith("");
  context.http.respond(201, {}, "Location: " + url.substr(0, url.find('?')) + "\r\n");
}

void appendToFile(const Context& context) {
  const std::string& path = context.request.path();
  const FileHandle file = context.volume.open(path, O_WRONLY | O_APPEND);
  if (redirects(context)) return;
  const uint64_t inode = statusOf(context, file.get()).inode;
  Appends& appends = context.appends;
  std::unique_lock lock(appends.mutex);
  if (!appends.inodes.insert(inode).second)
    throw RemoteError(403, "org.apache.hadoop.hdfs.protocol.AlreadyBeingCreatedException",
                      "Another request is appending to " + path + "; try again when it has ended");
  lock.unlock();
  {
    const std::shared_ptr<void> claim(nullptr, [&](void*) {
      const std::lock_guard again(appends.mutex);
      appends.inodes.erase(inode);
    });
    receiveInto(context, file.get());
  }
  context.http.respond(200);
}

}  // namespace trainfs::gateway
