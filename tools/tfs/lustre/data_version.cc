// tfs data_version: a number that depends on the data of a file and on nothing else.
//
// No attribute can serve: utimes() hides a write from the mtime, and chmod() changes the ctime. So
// the version is a checksum of the content. Users store it, and its definition must not change.
#include <endian.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>
#include <span>
#include <vector>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/result.h"
#include "tree/bucket_tasks.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kVersionBlockBytes = 64 * 1024;
constexpr size_t kVersionReadBytes = 64 * kVersionBlockBytes;
constexpr int kVersionAttempts = 3;

uint64_t mix(uint64_t version, uint64_t offsetBytes, uint64_t checksum) {
  const std::array<uint64_t, 3> words = {htole64(version), htole64(offsetBytes), htole64(checksum)};
  return XXH3_64bits(words.data(), sizeof words);
}

// Blocks of zeros are left out, so that a hole and written zeros give the same version.
uint64_t mixBlocks(uint64_t version, uint64_t offsetBytes, std::span<const char> data) {
  for (size_t at = 0; at < data.size(); at += kVersionBlockBytes) {
    const auto block = data.subspan(at, std::min(kVersionBlockBytes, data.size() - at));
    const bool isZero =
        block[0] == 0 && std::memcmp(block.data(), block.data() + 1, block.size() - 1) == 0;
    if (!isZero) version = mix(version, offsetBytes + at, XXH3_64bits(block.data(), block.size()));
  }
  return version;
}

// EBUSY: the file has become shorter.
Status readFully(const Descriptor& file, std::span<char> data, off_t offsetBytes) {
  while (!data.empty()) {
    const ssize_t length = pread(*file, data.data(), data.size(), offsetBytes);
    if (length < 0 && errno == EINTR) continue;
    if (length <= 0) return Errno(length == 0 ? EBUSY : errno);
    data = data.subspan(length);
    offsetBytes += length;
  }
  return Done{};
}

// EBUSY: the file has changed meanwhile.
Result<uint64_t> checksumOfContent(const Descriptor& file) {
  struct stat before{};
  struct stat after{};
  if (fstat(*file, &before) != 0) return Errno(errno);
  if (!S_ISREG(before.st_mode)) return Errno(S_ISDIR(before.st_mode) ? EISDIR : EINVAL);
  std::vector<char> buffer(std::min<uint64_t>(kVersionReadBytes, before.st_size));
  uint64_t version = 0;
  bool maySkip = true;  // a search for data costs requests, so only zeros start another one
  for (off_t at = 0; at < before.st_size;) {
    if (maySkip) {
      const off_t data = lseek(*file, at, SEEK_DATA);
      if (data < 0 && errno != ENXIO) return Errno(errno);
      if (data < 0 || data >= before.st_size) break;
      at = data - data % static_cast<off_t>(kVersionBlockBytes);
    }
    const std::span part(buffer.data(), std::min<uint64_t>(buffer.size(), before.st_size - at));
    if (const auto done = readFully(file, part, at); !done) return done.error();
    maySkip = part.back() == 0;
    version = mixBlocks(version, at, part);
    at += std::ssize(part);
  }
  if (fstat(*file, &after) != 0) return Errno(errno);
  if (before.st_size != after.st_size || before.st_mtim.tv_sec != after.st_mtim.tv_sec ||
      before.st_mtim.tv_nsec != after.st_mtim.tv_nsec)
    return Errno(EBUSY);
  // 63 bits, so that the arithmetic of a shell can compare it.
  return mix(version, before.st_size, 0) >> 1;
}

Result<uint64_t> dataVersionOf(const std::string& path) {
  // Opening a device can have effects.
  struct stat status{};
  if (stat(path.c_str(), &status) != 0) return Errno(errno);
  if (!S_ISREG(status.st_mode)) return Errno(S_ISDIR(status.st_mode) ? EISDIR : EINVAL);
  const int flags = O_RDONLY | O_NONBLOCK | O_CLOEXEC;
  Descriptor file(open(path.c_str(), flags | O_NOATIME));
  if (!file && errno == EPERM) file = Descriptor(open(path.c_str(), flags));
  if (!file) return Errno(errno);
  if (isReleasedFile(path))
    warning(kDataVersion.name, "'" + path + "' is released, so reading it downloads it");
  for (int attempt = 1;; ++attempt) {
    auto version = checksumOfContent(file);
    if (version.errnoOrZero() != EBUSY || attempt == kVersionAttempts) return version;
  }
}

int showDataVersion(const std::string& path, bool showsPath, bool json) {
  const auto version = dataVersionOf(path);
  if (const int code = version.errnoOrZero(); code != 0) {
    const char* why = code == EBUSY    ? "it changes while it is read; try later"
                      : code == EINVAL ? "not a regular file"
                                       : std::strerror(code);
    return pathFailure(kDataVersion.name, path, code, why);
  }
  // As a string, because many readers of JSON round numbers to 53 bits.
  const std::string text = std::to_string(*version);
  if (json)
    printJsonLine({{"path", path}, {"data_version", text}});
  else
    std::puts((showsPath ? text + " " + listedName(path) : text).c_str());
  return 0;
}

int runDataVersion(int argc, char** argv) {
  bool json = false, ignored = false;
  const OptionTable table = {{"nosync", 'n', ignored},
                             {"read-lock", 'r', ignored},
                             {"write-lock", 'w', ignored},
                             {"json", 0, json}};
  auto [exitStatus, paths] = readCommandLine(kDataVersion, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (paths.empty()) return usageError(kDataVersion.name, "FILE must be specified");
  return firstErrorOf(paths,
                      [&](auto& path) { return showDataVersion(path, paths.size() > 1, json); });
}

}  // namespace

const Command kDataVersion = {"data_version", "show a number that changes with the data of a file",
                              R"(Usage: tfs data_version [-n | -r | -w] [--json] FILE...
Prints a number that changes when the content or the size of FILE changes, on any client. Changes
of times, permissions, names or the layout do not affect it. Unlike in lfs, the number is a checksum
of the data, so the command reads the whole file except its holes.

  -n, --nosync; -r, --read-lock; -w, --write-lock
                         accepted for compatibility; every completed write always counts
      --json             print one JSON object per file and line: path, data_version

Example:
  before=$(tfs data_version /mnt/trainfs/model.pt)
)",
                              runDataVersion};

}  // namespace trainfs::tfs
