#include "tfs/bench/scratch_file.h"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <random>
#include <thread>

#include "striping/layout.h"
#include "trainfs/protocol/bulk.h"
#include "tree/layout_xattr.h"

namespace trainfs::tfs::bench {
namespace {

constexpr size_t kPatternPageBytes = 4 * kKiB;
// A reader drops its pages in such steps, so that it does not displace those of other jobs.
constexpr uint64_t kDropBytes = 32 * kMiB;

const std::string& randomMebibyte() {
  static const std::string* const kData = [] {  // abandoned threads may outlive static objects
    auto* data = new std::string(kMiB, '\0');
    std::mt19937_64 random(1);
    for (size_t at = 0; at < kMiB; at += sizeof(uint64_t)) {
      const uint64_t word = random();
      std::memcpy(data->data() + at, &word, sizeof word);
    }
    return data;
  }();
  return *kData;
}

void placeOn(const Descriptor& file, uint32_t ost) {
  const Layout wanted{.components = {{.ostList = {ost}, .copies = 1}}};
  if (const auto set = writeLayout(pathOf(file), wanted); !set)
    throw Failure(set.error().code(), "cannot place a file: " + layoutError(set.error().code()));
}

// The MDS places a file elsewhere if the OST has begun to drain.
void requireOn(const Descriptor& file, uint32_t ost) {
  const auto layout = readLayout(pathOf(file));
  if (!layout || layout->components[0].chains != std::vector<ChainId>{{ost}})
    throw Failure(EHOSTDOWN, "it takes no new files");
}

}  // namespace

DataPattern::DataPattern(size_t bytes) : data_(randomMebibyte().substr(0, bytes)) {}

const std::string& DataPattern::at(uint64_t file, uint64_t offsetBytes) {
  char* const data = data_.data();
  for (size_t at = 0, end = data_.size(); at < end; at += kPatternPageBytes) {
    const std::array<uint64_t, 2> stamp = {file, offsetBytes + at};
    std::memcpy(data + at, &stamp, sizeof stamp);
  }
  return data_;
}

void DataPattern::write(const Descriptor& to, uint64_t file, uint64_t offsetBytes) {
  const std::string& data = at(file, offsetBytes);
  for (size_t done = 0; done < data.size();) {
    const ssize_t bytes = pwrite(*to, data.data() + done, data.size() - done, offsetBytes + done);
    if (bytes <= 0) throw systemFailure("write", bytes < 0 ? errno : EIO);
    done += bytes;
  }
}

void DataPattern::verify(const Descriptor& from, uint64_t file, uint64_t offsetBytes) {
  found_.resize(data_.size());
  size_t done = 0;
  for (ssize_t bytes = 1; bytes > 0 && done < found_.size(); done += bytes) {
    bytes = pread(*from, found_.data() + done, found_.size() - done, offsetBytes + done);
    if (bytes < 0) throw systemFailure("read", errno);
  }
  if (done < found_.size() || found_ != at(file, offsetBytes))
    throw Failure(EIO, fmt::format("data corruption: the {} bytes at offset {} differ from those "
                                   "that were written",
                                   found_.size(), offsetBytes));
}

// O_TMPFILE needs Linux 6.1. Applications mostly write through a descriptor that cannot read, which
// bypasses the page cache.
ScratchFile::ScratchFile(const Descriptor& directory, std::optional<uint32_t> ost)
    : tag_(uint64_t{std::random_device()()} << 32 | std::random_device()()), pattern_(kMiB) {
  const std::string name = dataFileName(tag_);
  const int flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | (ost ? O_DIRECT : 0);
  writer_ = Descriptor(openat(*directory, name.c_str(), flags, 0600));
  if (!writer_) throw systemFailure("create a file", errno);
  reader_ = Descriptor(openat(*directory, name.c_str(), O_RDWR | O_CLOEXEC));
  if (!reader_) throw systemFailure("open a file", errno);
  if (ost) placeOn(writer_, *ost);
  if (ost) requireOn(writer_, *ost);
  if (unlinkat(*directory, name.c_str(), 0) != 0) throw systemFailure("unlink a file", errno);
}

void ScratchFile::appendMebibyte() {
  pattern_.write(writer_, tag_, sizeBytes_);
  sizeBytes_ += kMiB;
}

void ScratchFile::sync() {
  if (fsync(*writer_) != 0) throw systemFailure("fsync", errno);
}

void ScratchFile::verifyMebibyte(uint64_t offsetBytes) {
  if (offsetBytes % kDropBytes == 0 && offsetBytes != 0)
    posix_fadvise(*reader_, offsetBytes - kDropBytes, kDropBytes, POSIX_FADV_DONTNEED);
  pattern_.verify(reader_, tag_, offsetBytes);
}

void ScratchFile::countByChain(uint64_t bytes, std::map<uint32_t, uint64_t>& counts) const {
  const auto layout = readLayout(pathOf(reader_));
  if (!layout) return;
  for (const auto& extent : striping::objectRanges(kNoInode, *layout, {0, bytes}, false))
    counts[extent.chain.value] += extent.lengthBytes;
}

std::vector<const Descriptor*> descriptorsOf(const std::vector<ScratchFile>& files) {
  std::vector<const Descriptor*> descriptors;
  for (const ScratchFile& file : files) descriptors.push_back(&file.descriptor());
  return descriptors;
}

// Closing a file cancels its job.
ProbeResult runProbes(const std::vector<const Descriptor*>& files, client::MoveJobKind kind,
                      double seconds, const Cancellation& cancelled, Instant deadline) {
  const client::MoveJobRequest request{.kind = kind,
                                       .milliseconds = static_cast<uint32_t>(std::clamp<double>(
                                           seconds * 1000, 0, client::kProbeMillisecondsMax))};
  const Instant start = Clock::now();
  const auto pause = [&] {
    cancelled.check();
    std::this_thread::sleep_for(pollInterval(Clock::now() - start));
    return Clock::now() < deadline;
  };
  for (const Descriptor* file : files) {
    int error = 0;
    while ((error = startJob(*file, request).error) == EAGAIN)
      if (!pause()) return {ETIMEDOUT};
    if (error != 0) return {error == EINVAL ? ENOTTY : error};
  }
  const double startSeconds = files.size() > 1 ? secondsSince(start) : 0;
  ProbeResult result;
  for (const Descriptor* file : files) {
    JobState state;
    while (!(state = jobState(*file)).finished)
      if (!pause()) return {ETIMEDOUT};
    if (state.error != 0) result.error = state.error;
    result.bytes += static_cast<double>(state.bytes);
    result.value = std::max(result.value, state.checksum);
  }
  result.seconds = startSeconds + static_cast<double>(result.value) / 1e9;
  return result;
}

Coldness evictFromServers(const std::vector<ScratchFile>& files, const Cancellation& cancelled) {
  for (const ScratchFile& file : files) {
    const auto result =
        runProbes({&file.descriptor()}, client::MoveJobKind::kEvictFromServers, 0, cancelled);
    if (result.error == ENOTTY) return {kClientTooOld};
    if (result.error != 0) throw systemFailure("drop a file from the page cache", result.error);
    switch (static_cast<Eviction>(result.value)) {
      case Eviction::kDone:
        break;
      case Eviction::kNotTried:
        return {"the OSS is too old to drop files from its page cache; upgrade it"};
      case Eviction::kNoDevice:
        return {"the OST is in memory (tmpfs), not on a disk", false};
      default:
        return {"the OSS could not drop the files from its caches; that needs ext4, XFS or Btrfs"};
    }
  }
  return {};
}

}  // namespace trainfs::tfs::bench
