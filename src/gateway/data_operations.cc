// OPEN, GETFILECHECKSUM, CREATE and APPEND. The protocol redirects each to a data node, which is
// this gateway too.
#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <random>

#include "gateway/hdfs_checksum.h"
#include "gateway/operations.h"
#include "trainfs/types.h"

namespace trainfs::gateway {
namespace {

// True: this was the first of the two requests.
bool redirects(const Context& context) {
  if (context.request.flag("data")) return false;
  const std::string url = context.http.urlWith("data=true");
  if (context.request.flag("noredirect")) {
    context.http.respondJson({{"Location", url}});
  } else {
    context.http.respond(307, {}, url);
  }
  return true;
}

FileStatus statusOf(const Context& context, trainfs_file* file) {
  FileStatus status{};
  context.volume.check(trainfs_stat(nullptr, file, nullptr, 0, &status), context.request.path());
  return status;
}

// All pieces but the last have kTransferBytes.
BodySource fileSource(const Context& context, const std::shared_ptr<trainfs_file>& file,
                      uint64_t offset, uint64_t end) {
  const std::shared_ptr<char[]> buffer = std::make_unique_for_overwrite<char[]>(kTransferBytes);
  return [context, file, buffer, offset, end]() mutable {
    const std::string& name = context.request.path();
    const size_t wanted = std::min<uint64_t>(kTransferBytes, end - offset);
    const size_t bytes =
        context.volume.check(trainfs_pread(file.get(), buffer.get(), wanted, offset), name);
    if (bytes < wanted)
      throw RemoteError(403, "java.io.EOFException", name + " was truncated while it was read");
    offset += bytes;
    return std::string_view(buffer.get(), bytes);
  };
}

// Spaces precede the JSON of a large file. So the client does not time out, other requests get a
// turn, and the work ends when the client is gone.
BodySource checksumSource(BodySource data) {
  static_assert(kTransferBytes % kCrcChunkBytes == 0);
  constexpr int kPiecesPerSpace = 16;
  return [data = std::move(data), checksum = std::make_shared<HdfsChecksum>(),
          text = std::string()]() mutable -> std::string_view {
    if (!text.empty()) return {};
    int pieces = 0;
    for (std::string_view piece = data(); !piece.empty(); piece = data()) {
      checksum->add(piece);
      if (++pieces == kPiecesPerSpace) return " ";
    }
    const auto [algorithm, hex] = checksum->finish();
    const nlohmann::json fields = {
        {"algorithm", algorithm}, {"bytes", hex}, {"length", hex.size() / 2}};
    text = jsonText({{"FileChecksum", fields}});
    return text;
  };
}

// Writes the body of the request to a file.
class FileSink : public BodySink {
 public:
  FileSink(const Context& context, FileHandle file) : context_(context), file_(std::move(file)) {}

  void write(std::string_view data) override {
    while (!data.empty()) {
      const int64_t written = trainfs_pwrite(file_.get(), data.data(), data.size(), offset_);
      check(written == 0 ? -EIO : written);
      offset_ += written;
      data.remove_prefix(written);
    }
  }

 protected:
  void check(int64_t result) const { context_.volume.check(result, context_.request.path()); }

  const Context context_;
  const FileHandle file_;

 private:
  uint64_t offset_ = 0;
};

// The file gets its name when it is complete, so a failed upload replaces nothing.
class CreateSink : public FileSink {
 public:
  CreateSink(const Context& context, std::string upload, uint32_t mode, int renameFlags)
      : FileSink(context, context.volume.open(upload, O_WRONLY | O_CREAT | O_EXCL, mode)),
        upload_(std::move(upload)),
        renameFlags_(renameFlags) {}
  ~CreateSink() override {
    if (!isRenamed_) trainfs_unlink(context_.volume.get(), upload_.c_str());
  }

  void finish() override {
    check(trainfs_fsync(file_.get()));
    check(trainfs_rename(context_.volume.get(), upload_.c_str(), context_.request.path().c_str(),
                         renameFlags_));
    isRenamed_ = true;
    const std::string url = context_.http.urlWith("");
    context_.http.respond(201, {}, url.substr(0, url.find('?')));
  }

 private:
  const std::string upload_;
  const int renameFlags_;
  bool isRenamed_ = false;
};

// Excludes other appends to the file while it exists.
class AppendSink : public FileSink {
 public:
  AppendSink(const Context& context, FileHandle file)
      : FileSink(context, std::move(file)), inode_(statusOf(context, file_.get()).inode) {
    const std::lock_guard lock(context.appends.mutex);
    if (!context.appends.inodes.insert(inode_).second)
      throw RemoteError(403, "org.apache.hadoop.hdfs.protocol.AlreadyBeingCreatedException",
                        "Another request is appending to " + context.request.path() +
                            "; try again when it has ended");
  }
  ~AppendSink() override {
    const std::lock_guard lock(context_.appends.mutex);
    context_.appends.inodes.erase(inode_);
  }

  void finish() override {
    check(trainfs_fsync(file_.get()));
    context_.http.respond(200);
  }

 private:
  const uint64_t inode_;
};

// It ends like the real name, so that the rules of the tiers place the file by its type.
std::string uploadPath(const std::string& path) {
  constexpr size_t kKeptBytes = 200;
  const size_t begin =
      std::max(path.rfind('/') + 1, path.size() - std::min(path.size(), kKeptBytes));
  std::random_device random;
  return childOf(parentOf(path),
                 fmt::format(".upload-{:08x}{:08x}.{}", random(), random(), path.substr(begin)));
}

// Hadoop's createNonRecursive() sends "createflag". The flags that are ignored are hints for HDFS.
bool mayOverwrite(const Request& request) {
  const auto flags =
      request.words("createflag", {"create", "overwrite", "sync_block", "lazy_persist", "new_block",
                                   "no_local_write", "should_replicate", "ignore_client_locality",
                                   "no_local_rack"});
  return request.flag("overwrite") || flags.contains("overwrite");
}

void checkCreate(const Context& context) {
  const std::string& path = context.request.path();
  const UserVolume& volume = context.volume;
  if (const auto existing = volume.tryStat(path)) {
    if (S_ISDIR(existing->mode) || !mayOverwrite(context.request)) volume.check(-EEXIST, path);
    volume.check(trainfs_access(volume.get(), path.c_str(), W_OK), path);
  }
  std::string ancestor = parentOf(path);
  if (!context.request.flag("createparent", true)) volume.stat(ancestor);
  while (ancestor != "/" && !volume.tryStat(ancestor)) ancestor = parentOf(ancestor);
  volume.check(trainfs_access(volume.get(), (ancestor + "/").c_str(), W_OK | X_OK), path);
}

}  // namespace

void openFile(const Context& context) {
  const std::string& path = context.request.path();
  const uint64_t offset = context.request.number("offset", 0).value_or(0);
  const uint64_t length = context.request.number("length", 0).value_or(INT64_MAX);
  const std::shared_ptr<trainfs_file> file = context.volume.open(path, O_RDONLY);
  const uint64_t size = statusOf(context, file.get()).size;
  if (offset > size)
    throw RemoteError(403, "java.io.IOException",
                      fmt::format("Offset={} is beyond the end of {}, at {}", offset, path, size));
  if (redirects(context)) return;
  const uint64_t end = offset + std::min(length, size - offset);
  context.http.streamData(end - offset, fileSource(context, file, offset, end));
}

void getFileChecksum(const Context& context) {
  const std::shared_ptr<trainfs_file> file = context.volume.open(context.request.path(), O_RDONLY);
  if (redirects(context)) return;
  const uint64_t size = statusOf(context, file.get()).size;
  context.http.streamJson(checksumSource(fileSource(context, file, 0, size)));
}

void createFile(const Context& context) {
  const Request& request = context.request;
  const UserVolume& volume = context.volume;
  const std::string& path = request.path();
  const uint32_t mode = request.permission().value_or(0644);
  const auto copies = request.number("replication", 1);
  const int flags = mayOverwrite(request) ? 0 : RENAME_NOREPLACE;
  checkCreate(context);
  if (redirects(context)) return;
  if (request.flag("createparent", true)) ensureDirectory(volume, parentOf(path), 0755);
  const std::string upload = uploadPath(path);
  context.http.receiveBody(std::make_unique<CreateSink>(context, upload, mode, flags));
  // Clients send their default, which a small cluster may be unable to provide.
  if (copies &&
      trainfs_set_copies(volume.get(), upload.c_str(), std::min<int64_t>(*copies, kCopiesMax)) != 0)
    spdlog::debug("{} gets the default number of copies: {}", path, trainfs_last_error());
}

void appendToFile(const Context& context) {
  FileHandle file = context.volume.open(context.request.path(), O_WRONLY | O_APPEND);
  if (redirects(context)) return;
  context.http.receiveBody(std::make_unique<AppendSink>(context, std::move(file)));
}

}  // namespace trainfs::gateway
