#include "library/ops/files.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>

#include "client/activity/activity_meter.h"
#include "client/cache/attribute_view.h"
#include "client/ops/data_ops.h"
#include "client/ops/key_access.h"
#include "library/ops/attributes.h"
#include "library/ops/names.h"

namespace trainfs::library {
namespace {

namespace ops = client::ops;
using client::CallEvent;

// Another client's append can come between two of these.
constexpr size_t kWriteBytesMax = 16 * kMiB;
// A read of this size keeps the OSTs busy by itself, and read-ahead would only add a copy.
constexpr size_t kLargeReadBytes = 4 * kMiB;
// A read that crosses a multiple of this is of a file whose layout the activity report needs.
constexpr uint64_t kRememberLayoutEveryBytes = 4 * kMiB;

bool changesFile(int flags) {
  return (flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC) != 0;
}

// See protected_regular in proc_sys_fs(5).
bool mayReuse(const Call& call, const Place& place) {
  const Attributes &directory = place.parent().attributes, &file = place.target.attributes;
  const int level = S_ISREG(file.mode) ? call.session().protections().regular : 1;
  const uint32_t sharedBy = level >= 2 ? S_IWOTH | S_IWGRP : S_IWOTH;
  return level == 0 || (directory.mode & S_ISVTX) == 0 || (directory.mode & sharedBy) == 0 ||
         file.uid == directory.uid || file.uid == call.identity().uid;
}

// ESTALE: another client has just created it.
Task<Result<FilePtr>> createFile(Call& call, const Place& place, int flags, uint32_t mode) {
  if (const auto allowed = co_await mayCreate(call, place); !allowed) co_return allowed.error();
  auto created = co_await call.start<ops::CreatedFile>(ops::create, place.parent().id(), place.name,
                                                       mode, flags);
  if (!created) co_return created.error();
  co_return std::make_shared<OpenedFile>(call.client(), std::move(created->handle), flags);
}

size_t gather(client::ReadAhead::Parts parts, std::span<std::byte> buffer) {
  size_t bytes = 0;
  for (const iovec& part : parts) {
    if (part.iov_base != buffer.data() + bytes)
      std::memcpy(buffer.data() + bytes, part.iov_base, part.iov_len);
    bytes += part.iov_len;
  }
  return bytes;
}

Task<Result<size_t>> writeOnce(Call& call, const OpenedFile& file, uint64_t offsetBytes,
                               std::span<const std::byte> data) {
  const auto context = call.context();
  const auto mode = ops::chooseWriteMode(
      *context, file.handle(), {.flags = file.flags(), .clearsPrivileges = !call.isRoot()},
      data.size());
  if (!mode) co_return mode.error();
  CallEvent event{.kind = CallEvent::Kind::kWrite,
                  .file = file.inode()->id,
                  .offsetBytes = offsetBytes,
                  .bytes = data.size()};
  if (const auto admitted = co_await call.admit(event); !admitted) co_return admitted.error();
  auto replied = call.reply<size_t>();
  ops::write(context, file.handle(), {offsetBytes, data, *mode}, replied.callback());
  const auto written = co_await replied;
  event.bytes = written ? *written : 0;
  call.count(event);
  co_return written;
}

}  // namespace

Task<Status> mayOpen(Call& call, const Found& found, int flags) {
  const uint32_t mode = found.attributes.mode;
  if ((flags & O_DIRECTORY) != 0 && !S_ISDIR(mode)) co_return Errno(ENOTDIR);
  if (S_ISLNK(mode)) co_return Errno(ELOOP);
  if (S_ISDIR(mode) && changesFile(flags)) co_return Errno(EISDIR);
  if (const auto writable = call.mayChange(); !writable && changesFile(flags)) co_return writable;
  const uint8_t wanted = ops::accessForOpen(flags) | ((flags & O_TRUNC) != 0 ? kMayWrite : 0);
  if (const auto allowed = co_await call.may(found, wanted); !allowed) co_return allowed;
  if ((flags & O_NOATIME) != 0 && !call.owns(found.attributes)) co_return Errno(EPERM);
  if (!S_ISREG(mode)) co_return Errno(S_ISDIR(mode) ? EISDIR : ENXIO);
  co_return Done{};
}

Task<Result<FilePtr>> openInode(Call& call, InodeId inode, int flags) {
  auto handle = co_await call.start<ops::FileHandle>(ops::open, inode, flags);
  if (!handle) co_return client::isGone(handle.errnoOrZero()) ? Errno(ESTALE) : handle.error();
  co_return std::make_shared<OpenedFile>(call.client(), *std::move(handle), flags);
}

Task<Result<FilePtr>> openPath(Call& call, std::string path, int flags, uint32_t mode) {
  const bool creates = (flags & O_CREAT) != 0, isExclusive = creates && (flags & O_EXCL) != 0;
  if ((flags & (O_PATH | ops::kOpenToExecute)) != 0 || (flags & O_TMPFILE) == O_TMPFILE ||
      (flags & O_ACCMODE) == O_ACCMODE || (creates && (flags & O_DIRECTORY) != 0))
    co_return Errno(EINVAL);
  const bool namesDirectory = creates && path.ends_with('/');
  LastLink lastLink = (flags & O_NOFOLLOW) != 0 ? LastLink::kKeep : LastLink::kFollow;
  if (isExclusive || namesDirectory) lastLink = LastLink::kEntry;
  const auto place = co_await resolve(call, std::move(path), lastLink);
  if (!place) co_return place.error();
  if (creates && place->isEntry() && place->endsWithSlash) co_return Errno(EISDIR);
  if (!place->target && creates) co_return co_await createFile(call, *place, flags, mode);
  if (!place->target) co_return Errno(ENOENT);
  if (isExclusive) co_return Errno(EEXIST);
  if (creates && S_ISDIR(place->target.attributes.mode)) co_return Errno(EISDIR);
  if (creates && !mayReuse(call, *place)) co_return Errno(EACCES);
  if (const auto allowed = co_await mayOpen(call, place->target, flags); !allowed)
    co_return allowed.error();
  auto file = co_await openInode(call, place->target.id(), flags);
  if (!file || (flags & O_TRUNC) == 0) co_return file;
  if (const auto emptied = co_await changeSize(call, place->target, 0); !emptied)
    co_return emptied.error();
  co_return file;
}

Task<Result<size_t>> readOnce(Call& call, const OpenedFile& file, FileRead read) {
  if ((file.flags() & O_ACCMODE) == O_WRONLY) co_return Errno(EBADF);
  if (read.offsetBytes > kFileBytesMax - read.buffer.size()) co_return Errno(EINVAL);
  CallEvent event{
      .kind = CallEvent::Kind::kRead, .file = file.inode()->id, .offsetBytes = read.offsetBytes};
  {
    // A limit must not charge for the part of a buffer that lies beyond the end.
    const uint64_t size = client::AttributeView(*file.inode()).present().sizeBytes;
    event.bytes = std::min(read.buffer.size(), size - std::min(size, read.offsetBytes));
  }
  if (const auto admitted = co_await call.admit(event); !admitted) co_return admitted.error();
  auto replied = call.reply<size_t>();
  ops::read(call.context(), file.handle(),
            {.offsetBytes = read.offsetBytes,
             .buffer = read.buffer,
             .flags = file.flags() | (read.readsAhead ? 0 : O_DIRECT),
             .transfer = std::move(read.transfer),
             .retain = call.client().readAhead().hasMemoryCache()},
            [buffer = read.buffer,
             callback = replied.callback()](Result<client::ReadAhead::Parts> parts) {
              callback(parts ? Result<size_t>(gather(*parts, buffer)) : parts.error());
            });
  const auto bytes = co_await replied;
  event.bytes = bytes ? *bytes : 0;
  if ((event.offsetBytes % kRememberLayoutEveryBytes) + event.bytes >= kRememberLayoutEveryBytes)
    call.client().activity().rememberLayout(*file.inode());
  call.count(event);
  co_return bytes;
}

Task<Result<size_t>> readFile(Call& call, const OpenedFile& file, uint64_t offsetBytes,
                              std::span<std::byte> buffer) {
  const bool usesMemory =
      buffer.size() < kLargeReadBytes || call.client().readAhead().hasMemoryCache();
  size_t done = 0;
  while (done < buffer.size()) {
    const auto part = buffer.subspan(done, std::min(buffer.size() - done, kReadBytesMax));
    const auto bytes = co_await readOnce(call, file, {offsetBytes + done, part, usesMemory});
    if (!bytes) co_return bytes;  // a short count would look like the end of the file
    done += *bytes;
    if (*bytes < part.size()) break;
  }
  co_return done;
}

Task<Result<size_t>> writeFile(Call& call, const OpenedFile& file, uint64_t offsetBytes,
                               std::span<const std::byte> data) {
  if ((file.flags() & O_APPEND) != 0) offsetBytes = 0;
  if (data.size() > kFileBytesMax || offsetBytes > kFileBytesMax - data.size())
    co_return Errno(EFBIG);
  size_t done = 0;
  while (done < data.size()) {
    const auto part = data.subspan(done, std::min(data.size() - done, kWriteBytesMax));
    const auto bytes = co_await writeOnce(call, file, offsetBytes + done, part);
    if (!bytes && done == 0) co_return bytes;
    if (!bytes || *bytes == 0) break;
    done += *bytes;
  }
  co_return done;
}

Task<Status> allocate(Call& call, const OpenedFile& file, int mode, FileRange range) {
  if (range.lengthBytes == 0 || range.lengthBytes > kFileBytesMax) co_return Errno(EINVAL);
  if (!file.handle().writing) co_return Errno(EBADF);
  if (range.offsetBytes > kFileBytesMax - range.lengthBytes) co_return Errno(EFBIG);
  co_return co_await call.start<Done>(ops::allocate, file.inode(), mode, range);
}

Task<Status> syncFile(Call& call, const OpenedFile& file) {
  CallEvent event{
      .kind = CallEvent::Kind::kSync, .file = file.inode()->id, .begun = CallEvent::Clock::now()};
  const auto synced = co_await call.start<Done>(ops::sync, file.handle());
  call.count(event);
  co_return synced;
}

Task<Status> flushFile(Call& call, const OpenedFile& file) {
  auto replied = call.reply<Done>();
  call.client().files().syncs().flush(file.inode(), file.handle().writing, file.handle().losses,
                                      replied.callback());
  co_return co_await replied;
}

}  // namespace trainfs::library
