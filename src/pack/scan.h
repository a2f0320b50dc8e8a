// Lists the files below a directory.
#pragma once

#include <cstdint>
#include <ctime>
#include <string>
#include <string_view>
#include <vector>

#include "pack/workers.h"

namespace trainfs::tfs::pack {

struct SourceFile {
  std::string name;  // in the shards
  uint64_t sizeBytes = 0;
  int64_t mtimeNanoseconds = 0;
  uint32_t mode = 0;
  int32_t label = -1;  // otherwise there is no such file, and this class number is the content
  std::string origin;  // the name in the source, if that is another one
  const char* extraReason = nullptr;  // why it is no part of a sample, whatever its name is
  bool isReleased = false;            // its data was only in a bucket when it was listed
  bool isSelected = false;            // by its own name or a pattern, not through its directory

  const std::string& path() const { return origin.empty() ? name : origin; }  // below the source
  // What the fingerprint of its shard covers.
  std::string fingerprintText() const;
};

int64_t nanosecondsOf(timespec time);

// A file that the user has to hear about.
struct Notice {
  std::string name, reason;
  friend auto operator<=>(const Notice&, const Notice&) = default;
};

struct SourceTree {
  std::vector<SourceFile> files;  // by name
  std::vector<Notice> skipped;    // likewise
};

inline constexpr std::string_view kLinkedDirectoryReason = "it is a link to a directory";
inline constexpr std::string_view kBrokenLinkReason = "its link cannot be followed";
inline constexpr std::string_view kRepeatedDirectoryReason =
    "the directory is packed under another name";

struct ScanOptions {
  bool followsLinkedDirectories = false, skipsHiddenDirectories = false;
};

// It follows symbolic links to files, and leaves out the directory `excluded`. No link makes it
// list a directory twice. Failures go to `workers`.
SourceTree scanSource(const std::string& source, const std::string& excluded, Workers& workers,
                      ScanOptions options = {});

}  // namespace trainfs::tfs::pack
