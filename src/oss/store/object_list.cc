#include "oss/store/object_list.h"

#include <filesystem>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {
namespace {

namespace fs = std::filesystem;

constexpr uint32_t kDirectories = 1 << 16;
constexpr uint32_t kDirectoriesInPart = 4096;
constexpr size_t kObjectsInPart = 4096;  // or as many as the last directory has

// Of one directory; none: there is no such.
std::error_code read(const std::string& path, std::vector<ObjectId>& objects) {
  std::error_code error;
  for (fs::directory_iterator at(path, error), end; !error && at != end; at.increment(error))
    if (auto object = parseObjectIdHex(at->path().filename().string())) objects.push_back(*object);
  return error == std::errc::no_such_file_or_directory ? std::error_code() : error;
}

}  // namespace

std::string objectDirectory(const std::string& target, uint16_t directory) {
  return fmt::format("{}/objects/{:02x}/{:02x}", target, directory >> 8, directory & 0xff);
}

Result<ObjectList> listObjects(const std::string& target, uint32_t place) {
  ObjectList list;
  uint32_t end = std::min(place + kDirectoriesInPart, kDirectories);
  for (; place < end && list.objects.size() < kObjectsInPart; ++place) {
    auto path = objectDirectory(target, static_cast<uint16_t>(place));
    if (auto error = read(path, list.objects)) {
      spdlog::error("{}: cannot list objects: {}", path, error.message());
      return Errno(error.value());
    }
  }
  list.next = place < kDirectories ? place : 0;
  return list;
}

}  // namespace trainfs::oss
