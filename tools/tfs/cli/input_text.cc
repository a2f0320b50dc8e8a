#include "tfs/cli/input_text.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {

Result<std::string> readInputText(const std::string& path, size_t limitBytes) {
  const Descriptor file(path == "-" ? dup(STDIN_FILENO) : open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file) return Errno(errno);
  std::string text;
  std::array<char, 65536> buffer{};
  for (;;) {
    const ssize_t length = read(*file, buffer.data(), buffer.size());
    if (length == 0) return text;
    if (length < 0 && errno == EINTR) continue;
    if (length < 0) return Errno(errno);
    text.append(buffer.data(), length);
    if (text.size() > limitBytes) return Errno(EFBIG);
  }
}

std::vector<std::string> splitAtCommas(const std::string& text) {
  std::vector<std::string> items;
  for (size_t begin = 0; begin <= text.size(); begin += items.back().size() + 1)
    items.push_back(text.substr(begin, text.find(',', begin) - begin));
  return items;
}

bool hasWord(std::string_view words, std::string_view word) {
  const std::string padded = " " + std::string(words) + " ";
  return word.find(' ') == std::string_view::npos && !word.empty() &&
         padded.find(" " + std::string(word) + " ") != std::string::npos;
}

}  // namespace trainfs::tfs
