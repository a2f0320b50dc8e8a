#include "mds/replica/log/identity_file.h"

#include <fcntl.h>
#include <kj/debug.h>
#include <kj/io.h>
#include <sys/stat.h>
#include <xxhash.h>

#include <cerrno>

#include "base/small_file.h"
#include "mds/base/durable_files.h"
#include "trainfs/base/codec.h"
#include "trainfs/types.h"

namespace trainfs::mds {
namespace {

constexpr uint32_t kIdentityMagic = 0x4e44'4954;  // "TIDN"
constexpr uint32_t kIdentityVersion = 1;
constexpr size_t kIdentityBytesMax = 1 * kMiB;

std::string identityPathIn(const std::string& directory) {
  return directory + "/identity";
}

// Survives a rename and a reboot, but not a copy. Never 0.
uint64_t stampOf(const std::string& directory) {
  struct statx status{};
  KJ_SYSCALL(statx(AT_FDCWD, directory.c_str(), 0, STATX_INO | STATX_BTIME, &status), directory);
  Writer writer;
  writer.put(status.stx_ino);
  if ((status.stx_mask & STATX_BTIME) != 0)
    writer.put(status.stx_btime.tv_sec).put(status.stx_btime.tv_nsec);
  const auto bytes = writer.take();
  return XXH3_64bits(bytes.data(), bytes.size()) | 1;
}

}  // namespace

std::string encodeIdentityRecord(const IdentityRecord& record) {
  Writer writer;
  writer.put(kIdentityMagic).put(kIdentityVersion).putString(record.uuid).put(record.forcedIn);
  writer.put(static_cast<uint32_t>(record.generations.size()));
  for (const auto& [mdt, generation] : record.generations) writer.put(mdt).put(generation);
  const auto bytes = writer.take();
  return bytes + Writer().put(XXH3_64bits(bytes.data(), bytes.size())).take();
}

std::optional<IdentityRecord> decodeIdentityRecord(std::string_view bytes,
                                                   const std::string& path) {
  if (bytes.size() < sizeof(uint64_t)) return std::nullopt;
  const auto body = bytes.substr(0, bytes.size() - sizeof(uint64_t));
  const auto checksum = Reader(bytes.substr(body.size())).get<uint64_t>();
  Reader reader(body);
  if (checksum != XXH3_64bits(body.data(), body.size()) || reader.get<uint32_t>() != kIdentityMagic)
    return std::nullopt;
  const auto version = reader.get<uint32_t>();
  KJ_REQUIRE(version <= kIdentityVersion,
             "the identity file has a newer version than this program supports", path, version);
  IdentityRecord record;
  record.uuid = reader.getString(kUuidBytesMax);
  record.forcedIn = reader.get<uint64_t>();
  for (auto left = reader.get<uint32_t>(); left > 0 && reader.ok(); --left) {
    const auto mdt = reader.get<uint16_t>();
    record.generations[mdt] = reader.get<uint64_t>();
  }
  if (!reader.finished()) return std::nullopt;
  return record;
}

std::optional<IdentityRecord> loadIdentityRecord(const std::string& directory) {
  const auto path = identityPathIn(directory);
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0 && errno == ENOENT) return IdentityRecord{};
  if (fd < 0) KJ_FAIL_SYSCALL("open", errno, path);
  const kj::AutoCloseFd file(fd);
  auto record = decodeIdentityRecord(readAt(file, 0, kIdentityBytesMax, path), path);
  if (record && record->forcedIn != 0 && record->forcedIn != stampOf(directory))
    record->forcedIn = 0;
  return record;
}

void saveIdentityRecord(const std::string& directory, IdentityRecord record) {
  if (record.forcedIn != 0) record.forcedIn = stampOf(directory);
  const auto path = identityPathIn(directory);
  if (!replaceFile(path, encodeIdentityRecord(record))) KJ_FAIL_SYSCALL("replace", errno, path);
}

}  // namespace trainfs::mds
