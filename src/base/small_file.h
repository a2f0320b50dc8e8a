// Reading and replacing files that have no business being large: configuration, and what the kernel tells.
#pragma once

#include <fcntl.h>

#include <cstddef>
#include <string>
#include <string_view>

namespace trainfs {

// Empty, or what is wrong, with the path in front.
std::string readSmallFile(const std::string& path, size_t bytesMax, std::string& content);

// Of a file of the kernel's, which is one line; empty if it cannot be read.
std::string firstLineOf(const std::string& path);

// These return false with errno set.
bool writeAll(int fd, std::string_view bytes);
// Renames within one directory, and syncs it. Relative paths start at `at`.
bool renameDurably(const std::string& from, const std::string& to, int at = AT_FDCWD);
// Writes PATH.new and renames it, so that a power cut leaves the old content or all of the new.
// Only one thread or process may replace a path at a time.
bool replaceFile(const std::string& path, std::string_view bytes, mode_t mode = 0600,
                 int at = AT_FDCWD);

}  // namespace trainfs
