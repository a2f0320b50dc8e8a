// The arguments of trainfs_connect(). libtrainfs(3) describes the options. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "process/mount_source.h"

namespace trainfs::library {

inline constexpr size_t kOptionsBytesMax = 64 * 1024;  // of the source, and of the list

struct Options {
  MountSource source;
  std::string mountPoint;  // without a slash at its end; absolute symlinks to it lead to the root
  std::string keyFile, node, rack;
  bool readOnly = false, soft = false, encrypt = false, localReads = true, updatesAtime = true;
  uint32_t softTimeoutSeconds = 60, connectTimeoutSeconds = 10;
  uint32_t dataWorkers = 2, readaheadKib = 4096, entryCache = 2 * 1024 * 1024;
};

// Returns what is wrong, or an empty string.
std::string parseOptions(std::string_view source, std::string_view list, Options& options);

}  // namespace trainfs::library
