// The C functions for open files and batches of reads.
#include <algorithm>

#include "library/api/handles.h"
#include "library/ops/batch.h"

using namespace trainfs;
using namespace trainfs::library;

struct trainfs_batch {  // NOLINT(readability-identifier-naming): a C interface
  const uint64_t process;
  const SessionPtr session;
  const std::span<trainfs_read> results;
  const std::shared_ptr<Batch> batch;
};

namespace {

// Runs act(call, file), which returns a Task<Result<T>>.
template <typename T, typename Act>
int64_t useFile(trainfs_file* file, const Act& act) {
  if (file == nullptr) return -EFAULT;
  return guarded([&] {
    const auto opened = file->opened();
    if (!opened) return returnCode(opened);
    return returnCode(runCall<T>(file->actor, [&](Call& call) { return act(call, **opened); }));
  });
}

Result<BatchedRead> importRead(const trainfs_volume& volume, const trainfs_read& given) {
  if ((given.file == nullptr && given.path == nullptr) ||
      (given.buffer == nullptr && given.length != 0))
    return Errno(EFAULT);
  BatchedRead read{.offsetBytes = given.offset,
                   .buffer = {static_cast<std::byte*>(given.buffer), given.length}};
  if (given.file == nullptr) {
    read.path.assign(given.path, strnlen(given.path, kPathBytesMax + 1));
    return read;
  }
  if (given.file->actor.connection != volume.connection) return Errno(EXDEV);
  auto opened = given.file->opened();
  if (!opened) return opened.error();
  read.file = *std::move(opened);
  return read;
}

}  // namespace

int trainfs_open(trainfs_volume* volume, const char* path, int flags, uint32_t mode,
                 trainfs_file** file) {
  if (volume == nullptr || path == nullptr || file == nullptr) return -EFAULT;
  return guarded([&] {
    const Actor actor = volume->actor();
    auto opened = runMetadataCall<FilePtr>(
        actor, [&](Call& call) { return openPath(call, path, flags, mode); });
    if (!opened) return returnCode(opened);
    *file = new trainfs_file{actor, (*opened)->inode()->id, flags};
    return returnCode((*file)->ofProcess.get([&] { return std::move(opened); }));
  });
}

int trainfs_close(trainfs_file* file) {
  return guarded([&] {
    const int flushed = file != nullptr ? trainfs_flush(file) : 0;
    if (!isBroken()) delete file;
    return flushed;
  });
}

int trainfs_flush(trainfs_file* file) {
  if (file == nullptr) return -EFAULT;
  return guarded([&] { return file->ofProcess.peek() ? useFile<Done>(file, flushFile) : 0; });
}

int64_t trainfs_pread(trainfs_file* file, void* buffer, size_t size, uint64_t offset) {
  if (buffer == nullptr && size != 0) return -EFAULT;
  return useFile<size_t>(file, [&](Call& call, const OpenedFile& opened) {
    return readFile(call, opened, offset, {static_cast<std::byte*>(buffer), size});
  });
}

int64_t trainfs_pwrite(trainfs_file* file, const void* data, size_t size, uint64_t offset) {
  if (data == nullptr && size != 0) return -EFAULT;
  return useFile<size_t>(file, [&](Call& call, const OpenedFile& opened) {
    return writeFile(call, opened, offset, {static_cast<const std::byte*>(data), size});
  });
}

int trainfs_fsync(trainfs_file* file) {
  return useFile<Done>(file, syncFile);
}

int trainfs_fallocate(trainfs_file* file, int mode, uint64_t offset, uint64_t length) {
  return useFile<Done>(file, [&](Call& call, const OpenedFile& opened) {
    return allocate(call, opened, mode, {offset, length});
  });
}

int trainfs_batch_start(trainfs_volume* volume, struct trainfs_read* reads, size_t count,
                        trainfs_batch** batch) {
  if (volume == nullptr || batch == nullptr || (reads == nullptr && count != 0)) return -EFAULT;
  if (count > TRAINFS_BATCH_MAX) return -E2BIG;
  return guarded([&]() -> int64_t {
    const auto session = volume->connection->session();
    if (!session) return returnCode(session);
    std::vector<BatchedRead> imported;
    imported.reserve(count);
    for (const trainfs_read& given : std::span(reads, count)) {
      auto read = importRead(*volume, given);
      if (!read) return returnCode(read);
      imported.push_back(*std::move(read));
    }
    Call call(**session, volume->identity, volume->umask, (*session)->background());
    *batch = new trainfs_batch{processNumber(),
                               *session,
                               {reads, count},
                               std::make_shared<Batch>(std::move(call), std::move(imported))};
    (*batch)->batch->start();
    return 0;
  });
}

int trainfs_batch_wait(trainfs_batch* batch, int timeoutMs) {
  using std::chrono::milliseconds;
  if (batch == nullptr) return -EFAULT;
  if (batch->process != processNumber()) return -ECHILD;
  return guarded([&] {
    constexpr milliseconds kLookEvery{1000};
    for (milliseconds left = timeoutMs < 0 ? milliseconds::max() : milliseconds(timeoutMs);
         !batch->batch->wait(std::min(left, kLookEvery)); left -= kLookEvery) {
      leaveIfBroken();
      if (left <= kLookEvery) return -ETIMEDOUT;
    }
    for (size_t i = 0; i < batch->results.size(); ++i) {
      batch->results[i].result = returnCode(batch->batch->reads()[i].result);
      batch->results[i].file_size = batch->batch->reads()[i].fileBytes;
    }
    return 0;
  });
}

int trainfs_batch_free(trainfs_batch* batch) {
  if (batch == nullptr || batch->process != processNumber()) return 0;
  return guarded([&] {
    batch->batch->cancel();
    delete batch;
    return 0;
  });
}
