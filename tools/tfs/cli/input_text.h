// Reads the files, lists and numbers that a command line names.
#pragma once

#include <charconv>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/result.h"

namespace trainfs::tfs {

// The whole file, or standard input for "-". EFBIG if it is longer than `limitBytes`.
Result<std::string> readInputText(const std::string& path, size_t limitBytes);

// Keeps empty items, so the result is never empty.
std::vector<std::string> splitAtCommas(const std::string& text);
// `words` has a space between each two.
bool hasWord(std::string_view words, std::string_view word);

// Stricter than parseUnsigned(): no blanks, no '+' and no "0x".
template <typename Integer>
std::optional<Integer> parseDigits(std::string_view text, int base = 10) {
  Integer number = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number, base);
  return error == std::errc() && end == text.end() ? std::optional(number) : std::nullopt;
}

}  // namespace trainfs::tfs
