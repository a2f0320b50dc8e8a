// Reads a packed dataset. Failures are thrown as Failure.
#pragma once

#include <string>
#include <vector>

#include "pack/files.h"
#include "pack/index.h"

namespace trainfs::tfs::pack {

// It exists while a directory is being packed, and its lock keeps a second command out.
inline constexpr const char* kUnfinishedName = "pack.unfinished";

Manifest readManifest(const std::string& directory);

class ShardReader {
 public:
  // It checks that the index is the listed one, and that the tar files have their sizes.
  ShardReader(const std::string& directory, const ListedShard& listed);

  const ShardIndex& index() const { return index_; }
  uint64_t storedBytes() const;

  // Passes on the original content. It verifies the tar header before, and the checksum after that.
  void read(const Member& member, const PieceSink& sink) const;

 private:
  ShardIndex index_;
  std::vector<File> tars_;
};

}  // namespace trainfs::tfs::pack
