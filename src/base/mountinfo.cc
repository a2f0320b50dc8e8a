#include "base/mountinfo.h"

#include <sys/sysmacros.h>

#include <fstream>
#include <sstream>

namespace trainfs {
namespace {

// The kernel writes space, tab, newline and backslash as \ooo.
std::string unescapeMountField(const std::string& text) {
  std::string plain;
  for (size_t i = 0; i < text.size(); ++i) {
    const bool isEscape = text[i] == '\\' && i + 3 < text.size() &&
                          text.find_first_not_of("01234567", i + 1) >= i + 4;
    plain += isEscape ? static_cast<char>(std::stoi(text.substr(i + 1, 3), nullptr, 8)) : text[i];
    if (isEscape) i += 3;
  }
  return plain;
}

std::vector<MountLine> mountLinesIn(std::istream&& lines) {
  std::vector<MountLine> mounts;
  for (std::string line; std::getline(lines, line);)
    if (MountLine mount; parseMountLine(line, mount)) mounts.push_back(std::move(mount));
  return mounts;
}

}  // namespace

// ID PARENT MAJOR:MINOR ROOT POINT OPTIONS [OPTIONAL...] - TYPE SOURCE OPTIONS
bool parseMountLine(const std::string& line, MountLine& result) {
  std::istringstream words(line);
  std::string word;
  unsigned high = 0, low = 0;
  char colon = 0;
  words >> result.id >> result.parentId >> high >> colon >> low;
  words >> result.root >> result.mountPoint >> result.options;
  while (words >> word && word != "-") {
  }
  words >> result.type >> result.source >> result.superOptions;
  result.device = makedev(high, low);
  for (std::string* field : {&result.root, &result.mountPoint, &result.source})
    *field = unescapeMountField(*field);
  return !words.fail();
}

std::vector<MountLine> parseMountLines(const std::string& text) {
  return mountLinesIn(std::istringstream(text));
}

std::vector<MountLine> readMountLines(const std::string& path) {
  return mountLinesIn(std::ifstream(path));
}

}  // namespace trainfs
