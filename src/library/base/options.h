// The arguments of trainfs_connect(). libtrainfs(3) describes the options. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "client/options/client_options.h"
#include "process/mount_source.h"

namespace trainfs::library {

inline constexpr size_t kOptionsBytesMax = 64 * 1024;  // of the source, and of the list

struct Options : client::ClientOptions {
  Options() { memoryCache = {.value = 0, .isPercent = false}; }

  MountSource source;
  std::string mountPoint;  // without a slash at its end; absolute symlinks to it lead to the root
  bool updatesAtime = true;
};

// Returns what is wrong, or an empty string.
std::string parseOptions(std::string_view source, std::string_view list, Options& options);

}  // namespace trainfs::library
