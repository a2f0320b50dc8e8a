#include "pack/files.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>

#include "base/small_file.h"

namespace trainfs::tfs::pack {

File::File(std::string path, int flags, uint32_t mode)
    : path_(std::move(path)), descriptor_(open(path_.c_str(), flags | O_CLOEXEC, mode)) {
  if (!descriptor_) failOn(path_);
}

uint64_t File::size() const {
  struct stat status{};
  if (fstat(*descriptor_, &status) != 0) failOn(path_);
  return status.st_size;
}

std::string File::read(uint64_t offsetBytes, uint64_t lengthBytes) const {
  std::string data(lengthBytes, '\0');
  for (size_t done = 0; done < data.size();) {
    const ssize_t bytes = TEMP_FAILURE_RETRY(
        pread(*descriptor_, data.data() + done, data.size() - done, offsetBytes + done));
    if (bytes < 0) failOn(path_);
    if (bytes == 0) throw Failure(EIO, path_ + ": the file is shorter than expected");
    done += bytes;
  }
  return data;
}

void File::readPieces(uint64_t offsetBytes, uint64_t lengthBytes, const PieceSink& sink) const {
  for (uint64_t done = 0; done < lengthBytes; done += kPieceBytes)
    sink(read(offsetBytes + done, std::min<uint64_t>(kPieceBytes, lengthBytes - done)));
}

uint64_t File::checksum(uint64_t lengthBytes) const {
  Checksum checksum;
  readPieces(0, lengthBytes, [&](std::string_view piece) { checksum.add(piece); });
  return checksum.value();
}

void File::write(std::string_view data) const {
  if (!writeAll(*descriptor_, data)) failOn(path_);
}

void File::sync() const {
  if (fsync(*descriptor_) != 0) failOn(path_);
}

bool isPresent(const std::string& path) {
  return access(path.c_str(), F_OK) == 0 || errno != ENOENT;
}

void renameFile(const std::string& from, const std::string& to) {
  if (std::rename(from.c_str(), to.c_str()) != 0) failOn(to);
}

void publishFile(const std::string& directory, const std::string& name, std::string_view content) {
  const File file(directory + "/" + std::string(kPartialPrefix) + name,
                  O_WRONLY | O_CREAT | O_TRUNC);
  file.write(content);
  file.sync();
  // The files that this one describes must have their names first.
  const File parent(directory, O_RDONLY | O_DIRECTORY);
  parent.sync();
  renameFile(file.path(), directory + "/" + name);
  parent.sync();
}

void makeDirectories(const std::string& path) {
  std::error_code error;
  std::filesystem::create_directories(path, error);
  if (error) failOn(path, error.value());
}

void refuseUrl(const std::string& path) {
  if (const size_t scheme = path.find("://"); scheme < path.find('/'))
    throw Failure(EINVAL, path + ": it is a URL; give a path, such as one below /mnt/trainfs");
}

Checksum::Checksum() : state_(XXH3_createState(), XXH3_freeState) {
  if (state_ == nullptr) throw std::bad_alloc();
  XXH3_64bits_reset(state_.get());
}

void Checksum::add(std::string_view data) {
  XXH3_64bits_update(state_.get(), data.data(), data.size());
}

uint64_t Checksum::value() const {
  return XXH3_64bits_digest(state_.get());
}

}  // namespace trainfs::tfs::pack
