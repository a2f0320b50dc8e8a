// Lists the files below a directory.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "pack/workers.h"

namespace trainfs::tfs::pack {

struct SourceFile {
  std::string name;  // relative to the source
  uint64_t sizeBytes = 0;
  int64_t mtimeNanoseconds = 0;
  uint32_t mode = 0;
};

// A file that the user has to hear about.
struct Notice {
  std::string name, reason;
  friend auto operator<=>(const Notice&, const Notice&) = default;
};

struct SourceTree {
  std::vector<SourceFile> files;  // by name
  std::vector<Notice> skipped;    // likewise
};

// It follows symbolic links to files, and leaves out the directory `excluded`. Failures go to
// `workers`.
SourceTree scanSource(const std::string& source, const std::string& excluded, Workers& workers);

}  // namespace trainfs::tfs::pack
