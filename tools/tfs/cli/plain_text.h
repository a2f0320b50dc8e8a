// Keeps text that comes from other nodes or from users from acting on a terminal or a shell. Pure.
#pragma once

#include <algorithm>
#include <cctype>
#include <string>
#include <string_view>

namespace trainfs::tfs {

// Replaces control characters with '?'.
inline std::string printable(std::string text) {
  std::ranges::replace_if(text, [](unsigned char byte) { return byte < ' ' || byte == 0x7f; }, '?');
  return text;
}

// Quotes a word, if necessary, for a command that the reader may paste.
inline std::string shellWord(const std::string& word) {
  auto isSafe = [](unsigned char byte) {
    return std::isalnum(byte) != 0 || std::string_view("/.,:_-").find(byte) != std::string::npos;
  };
  if (!word.empty() && std::ranges::all_of(word, isSafe)) return word;
  std::string quoted = "'";
  for (const char byte : word) quoted += byte == '\'' ? "'\\''" : std::string(1, byte);
  return quoted + "'";
}

}  // namespace trainfs::tfs
