// Path resolution as in path_resolution(7), with the volume's root as the root directory.
#pragma once

#include <string>
#include <vector>

#include "library/ops/call.h"

namespace trainfs::library {

inline constexpr size_t kPathBytesMax = 4095;

// What happens if the last name is a symbolic link.
enum class LastLink {
  kFollow,
  kKeep,   // unless a slash follows it
  kEntry,  // always kept: the caller creates or removes the entry
};

// Where a path ends.
struct Place {
  std::vector<Found> directories;  // from the root down to the parent; empty for the root itself
  std::string name;                // empty for the root; may be "." or ".."
  Found target;                    // none: the name does not exist
  bool endsWithSlash = false;

  // The place is an entry of parent().
  bool isEntry() const { return !name.empty() && name != "." && name != ".."; }
  const Found& parent() const { return directories.back(); }
};

Task<Result<Place>> resolve(Call& call, std::string path, LastLink lastLink);
// The same for something that must exist.
Task<Result<Found>> find(Call& call, std::string path, LastLink lastLink = LastLink::kFollow);

// None if the name does not exist. It checks no permission.
Task<Result<Found>> lookUp(Call& call, InodeId directory, std::string name);
Task<Result<std::string>> linkTarget(Call& call, InodeId link);

// Runs make() again while it fails with ESTALE: another client has removed what it had found.
template <typename T, typename Make>
Task<Result<T>> retryStale(Make make) {
  constexpr int kAttemptsMax = 32;
  for (int attempt = 1;; ++attempt) {
    auto result = co_await make();
    if (result.errnoOrZero() != ESTALE || attempt == kAttemptsMax) co_return std::move(result);
  }
}

}  // namespace trainfs::library
