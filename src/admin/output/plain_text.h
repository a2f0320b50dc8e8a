// Keeps text that comes from other nodes or from users from acting on a terminal or a shell.
#pragma once

#include <algorithm>
#include <cctype>
#include <string>
#include <string_view>

#include "trainfs/types.h"

namespace trainfs::tfs {

// For messages and tables: writes control characters and invalid UTF-8 as \xNN.
std::string printable(std::string_view text);

// For lists that scripts read: printable() if standard output is a terminal, otherwise unchanged.
std::string listedName(std::string_view name);

// True if standard output is a terminal, and printable() would change more than line ends.
bool needsEscapingOnStdout(std::string_view text);

// Escapes a stream as printable() does, but lets line ends, tabs and NULs pass. It holds back a
// character until its last byte has arrived.
class TerminalFilter {
 public:
  std::string pass(std::string_view text);

 private:
  std::string held_;
};

// If standard output is a terminal, replaces `stdout` with a stream that passes through a
// TerminalFilter. No command can then send a control sequence to the terminal by mistake.
void escapeTerminalOutput();

// As failure(), but keeps line ends. The caller applies printable() to the names in the lines.
int failureWithLines(const char* command, const std::string& what, int code);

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

// A file identifier as lfs writes it: [0x<high>:0x<low>:0x0], the halves of the inode number.
std::string formatFid(InodeId inode);

}  // namespace trainfs::tfs
