// File operations for packing. They throw Failure, with the path in its text.
#pragma once

#include <xxhash.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "trainfs/base/descriptor.h"
#include "tree/failure.h"

namespace trainfs::tfs::pack {

// Data is read and written in pieces of this size.
inline constexpr size_t kPieceBytes = 4 << 20;
using PieceSink = std::function<void(std::string_view)>;

class File {
 public:
  File(std::string path, int flags, uint32_t mode = 0666);

  int descriptor() const { return *descriptor_; }
  const std::string& path() const { return path_; }
  uint64_t size() const;
  // Both throw if the file ends before the range.
  std::string read(uint64_t offsetBytes, uint64_t lengthBytes) const;
  void readPieces(uint64_t offsetBytes, uint64_t lengthBytes, const PieceSink& sink) const;
  uint64_t checksum(uint64_t lengthBytes) const;  // of the first bytes, as Checksum
  void write(std::string_view data) const;
  void sync() const;

 private:
  std::string path_;
  Descriptor descriptor_;
};

// The name of a file while it is being written.
inline constexpr std::string_view kPartialPrefix = ".partial.";

// Also true if an error hides the answer, so that the next call on the path reports it.
bool isPresent(const std::string& path);
void renameFile(const std::string& from, const std::string& to);
// Durably, and all or nothing.
void publishFile(const std::string& directory, const std::string& name, std::string_view content);
void makeDirectories(const std::string& path);
// The Python package takes trainfs:// URLs, which as a path would name a local directory.
void refuseUrl(const std::string& path);

// XXH3, 64 bits, of all that was added.
class Checksum {
 public:
  Checksum();

  void add(std::string_view data);
  uint64_t value() const;

 private:
  std::unique_ptr<XXH3_state_t, decltype(&XXH3_freeState)> state_;
};

inline uint64_t checksumOf(std::string_view data) {
  return XXH3_64bits(data.data(), data.size());
}

}  // namespace trainfs::tfs::pack
