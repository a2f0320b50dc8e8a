#include "mds/replica/log/replica_marks.h"

#include <fcntl.h>
#include <kj/debug.h>
#include <unistd.h>
#include <xxhash.h>

#include <array>
#include <cerrno>

#include "base/small_file.h"
#include "mds/base/durable_files.h"
#include "trainfs/base/codec.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/types.h"

namespace trainfs::mds {
namespace {

constexpr uint32_t kGroupMagic = 0x5052'4754;  // "TGRP"
constexpr uint32_t kGroupVersion = 1;
constexpr size_t kGroupBytesMax = 128 * kKiB;
constexpr const char* kGroupFile = "/replicas";

std::string pathOfMark(const std::string& directory, ReplicaMark mark) {
  constexpr std::array kNames{"/damaged", "/incomplete", "/forked"};
  return directory + kNames.at(static_cast<size_t>(mark));
}

}  // namespace

bool hasReplicaMark(const std::string& directory, ReplicaMark mark) {
  const auto path = pathOfMark(directory, mark);
  if (access(path.c_str(), F_OK) == 0) return true;
  if (errno != ENOENT) KJ_FAIL_SYSCALL("access", errno, path);
  return false;
}

void setReplicaMark(const std::string& directory, ReplicaMark mark, bool isSet) {
  const auto path = pathOfMark(directory, mark);
  if (isSet && !Descriptor(open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)))
    KJ_FAIL_SYSCALL("create", errno, path);
  if (!isSet && unlink(path.c_str()) != 0 && errno != ENOENT)
    KJ_FAIL_SYSCALL("unlink", errno, path);
  syncDirectory(directory);
}

std::string encodeReplicaGroup(const ReplicaGroup& group) {
  Writer writer;
  writer.put(kGroupMagic).put(kGroupVersion).put(group.generation);
  const auto bytes = writer.putString(encodeMembers(group.members)).take();
  return bytes + Writer().put(XXH3_64bits(bytes.data(), bytes.size())).take();
}

std::optional<ReplicaGroup> decodeReplicaGroup(std::string_view bytes) {
  Reader reader(bytes);
  reader.get<uint64_t>();  // the magic number and the version
  ReplicaGroup group{.generation = reader.get<uint64_t>(), .members = {}};
  const auto failure = kj::runCatchingExceptions(
      [&] { group.members = decodeMembers(reader.getString(kGroupBytesMax)); });
  if (failure != nullptr || encodeReplicaGroup(group) != bytes) return std::nullopt;
  return group;
}

std::optional<ReplicaGroup> loadReplicaGroup(const std::string& directory) {
  std::string bytes;
  if (!readSmallFile(directory + kGroupFile, kGroupBytesMax, bytes).empty()) return std::nullopt;
  return decodeReplicaGroup(bytes);
}

bool saveReplicaGroup(const std::string& directory, const ReplicaGroup& group) {
  const auto path = directory + kGroupFile;
  if (group.members.size() < 2) return unlink(path.c_str()) == 0 || errno == ENOENT;
  return loadReplicaGroup(directory) == group || replaceFile(path, encodeReplicaGroup(group));
}

}  // namespace trainfs::mds
