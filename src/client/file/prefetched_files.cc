#include "client/file/prefetched_files.h"

#include <malloc.h>

#include <cstring>
#include <utility>

namespace trainfs::client {

std::optional<DataVersion> PrefetchedFiles::versionOf(Inode& inode) const {
  const MutexLock lock(inode.mutex);
  if (!inode.isCached() || inode.open.hasWriters() || inode.unreported.any() || inode.cutUnknown ||
      !coherence_.mayCache())
    return std::nullopt;
  return inode.dataVersion();
}

std::optional<PrefetchedFiles::Request> PrefetchedFiles::begin(const InodePtr& inode,
                                                               Statistics& statistics) {
  const auto version = versionOf(*inode);
  if (!version) return std::nullopt;
  const uint64_t bytes = version->sizeBytes;
  std::lock_guard lock(mutex_);
  if (bytes == 0 || bytes > kBytesMax - bytes_ || files_.size() >= kFilesMax ||
      files_.contains(inode->id))
    return std::nullopt;
  BufferPool::Buffer memory(new std::byte[bytes], [](const std::byte* gone) { delete[] gone; });
  Request request{inode, std::make_shared<Transfer>(std::move(memory), nullptr), bytes};
  files_.emplace(inode->id, File{request, *version, &statistics});
  statistics.bytesReadAhead += bytes;
  bytes_ += bytes;
  ++count_;
  needsTrim_ = true;
  return request;
}

void PrefetchedFiles::arrived(const Request& request, bool good) {
  Retries retries;
  {
    std::lock_guard lock(mutex_);
    const auto file = files_.find(request.inode->id);
    if (file == files_.end() || file->second.request.transfer != request.transfer) return;
    file->second.arrived = true;
    retries.swap(file->second.retries);
    if (!good) extract(file);
  }
  for (const auto& retry : retries) retry();
}

PrefetchedFiles::Found PrefetchedFiles::read(Inode& inode, uint64_t offsetBytes,
                                             std::span<std::byte> into, Reader reader) {
  std::unique_lock lock(mutex_);
  const auto found = files_.find(inode.id);
  if (found == files_.end() || found->second.request.transfer.get() == reader.transfer)
    return Found::kNo;
  File& file = found->second;
  if (!file.arrived) {
    file.retries.push_back(std::move(reader.retry));
    return Found::kInFlight;
  }
  const Request request = file.request;
  const bool valid = request.inode.get() == &inode && versionOf(inode) == file.version &&
                     offsetBytes + into.size() <= request.bytes;
  file.givenBytes += into.size();
  if (valid) file.statistics->bytesFoundAhead += into.size();
  if (!valid || file.givenBytes >= request.bytes) extract(found);
  lock.unlock();
  if (!valid || !reader.claim()) return Found::kNo;
  std::memcpy(into.data(), request.transfer->memory() + offsetBytes, into.size());
  return Found::kYes;
}

bool PrefetchedFiles::contains(InodeId file) {
  std::lock_guard lock(mutex_);
  return files_.contains(file);
}

std::vector<PrefetchedFiles::Request> PrefetchedFiles::tick() {
  std::vector<Files::node_type> gone;
  bool trim = false;
  {
    std::lock_guard lock(mutex_);
    trim = files_.empty() && std::exchange(needsTrim_, false);
    for (auto next = files_.begin(); next != files_.end();) {
      const auto file = next++;
      if (file->second.ticks++ >= (file->second.arrived ? kTicksMax : 1))
        gone.push_back(extract(file));
    }
  }
  // By itself glibc returns only the top of a heap to the kernel.
  if (trim) malloc_trim(0);
  std::vector<Request> late;
  for (auto& file : gone) {
    if (!file.mapped().arrived) late.push_back(file.mapped().request);
    for (const auto& retry : file.mapped().retries) retry();
  }
  return late;
}

PrefetchedFiles::Files::node_type PrefetchedFiles::extract(Files::iterator file) {
  bytes_ -= file->second.request.bytes;
  --count_;
  return files_.extract(file);
}

}  // namespace trainfs::client
