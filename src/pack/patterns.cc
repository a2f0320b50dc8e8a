#include "pack/patterns.h"

#include <fnmatch.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <clocale>
#include <filesystem>
#include <set>

#include "pack/files.h"

namespace trainfs::tfs::pack {
namespace {

namespace fs = std::filesystem;

bool isBraceNumber(std::string_view text) {
  return !text.empty() && text.size() <= 18 &&
         text.find_first_not_of("0123456789") == std::string_view::npos;
}

// Empty if the text between two braces is literal. A range is cut off after `wordsMax` words.
std::vector<std::string> braceWords(std::string_view text, size_t wordsMax) {
  std::vector<std::string> words;
  if (text.find(',') != std::string_view::npos) {
    for (size_t begin = 0; begin <= text.size(); begin += words.back().size() + 1)
      words.emplace_back(text.substr(begin, text.find(',', begin) - begin));
    return words;
  }
  const size_t dots = text.find("..");
  if (dots == std::string_view::npos) return words;
  const std::string first(text.substr(0, dots)), last(text.substr(dots + 2));
  if (!isBraceNumber(first) || !isBraceNumber(last)) return words;
  const auto isPadded = [](const std::string& each) { return each.size() > 1 && each[0] == '0'; };
  const size_t width = isPadded(first) || isPadded(last) ? std::max(first.size(), last.size()) : 1;
  const int64_t from = std::stoll(first), to = std::stoll(last), step = from <= to ? 1 : -1;
  for (int64_t number = from; number != to + step && words.size() < wordsMax; number += step)
    words.push_back(fmt::format("{:0{}}", number, width));
  return words;
}

bool hasPathWildcard(const std::string& name) {
  return name.find_first_of("*?[") != std::string::npos;
}

bool isExistingName(const fs::path& path) {
  if (access(path.c_str(), F_OK) == 0) return true;
  if (errno != ENOENT && errno != ENOTDIR && errno != ENAMETOOLONG) failOn(path);
  return false;
}

// In the C locale, a question mark would match one byte instead of one character.
bool matchesWildcards(const std::string& pattern, const std::string& name) {
  static auto* const kUtf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
  auto* const previous = uselocale(kUtf8);
  const bool matches = fnmatch(pattern.c_str(), name.c_str(), FNM_PERIOD | FNM_NOESCAPE) == 0;
  uselocale(previous);
  return matches;
}

void addVisibleDirectories(const fs::path& top, std::set<fs::path>& found) {
  found.insert(top);
  for (fs::recursive_directory_iterator entry(top), end; entry != end; ++entry) {
    if (entry->path().filename().string().starts_with('.'))
      entry.disable_recursion_pending();
    else if (!entry->is_symlink() && entry->is_directory())
      found.insert(entry->path());
  }
}

void matchPathPart(const fs::path& directory, const std::string& part, bool isLast,
                   std::set<fs::path>& found) {
  if (part.empty() || part == "." || (part == "**" && isLast)) {
    found.insert(directory);
  } else if (part == "..") {
    found.insert(fs::canonical(directory / part));
  } else if (isExistingName(directory / part)) {
    found.insert(directory / part);
  } else if (part == "**") {
    addVisibleDirectories(directory, found);
  } else if (hasPathWildcard(part)) {
    for (const auto& entry : fs::directory_iterator(directory))
      if (matchesWildcards(part, entry.path().filename())) found.insert(entry.path());
  }
}

std::set<fs::path> matchPathPattern(const fs::path& pattern) {
  std::set<fs::path> reached{pattern.is_absolute() ? fs::path("/") : fs::current_path()};
  const fs::path parts = pattern.relative_path();
  for (auto part = parts.begin(); part != parts.end(); ++part) {
    std::set<fs::path> found;
    for (const fs::path& path : reached)
      if (fs::is_directory(path)) matchPathPart(path, *part, std::next(part) == parts.end(), found);
    reached = std::move(found);
  }
  if (!reached.empty() && !pattern.empty()) return reached;
  if (!hasPathWildcard(pattern)) failOn(pattern, ENOENT);
  throw Failure(ENOENT, pattern.string() + ": no file matches this pattern");
}

}  // namespace

std::vector<std::string> expandBraces(std::string_view pattern, size_t namesMax) {
  std::vector<std::string> names(1);
  size_t done = 0;
  for (size_t open = pattern.find('{'); open != std::string_view::npos;
       open = pattern.find('{', open + 1)) {
    const size_t close = pattern.find_first_of("{}", open + 1);
    if (close == std::string_view::npos || pattern[close] == '{') continue;
    const auto words = braceWords(pattern.substr(open + 1, close - open - 1), namesMax + 1);
    if (words.empty()) continue;
    if (names.size() * words.size() > namesMax)
      throw Failure(E2BIG, fmt::format("{}: its braces give more than {} names; use * instead",
                                       pattern, namesMax));
    std::vector<std::string> longer;
    for (const std::string& name : names)
      for (const std::string& word : words)
        longer.push_back(fmt::format("{}{}{}", name, pattern.substr(done, open - done), word));
    names = std::move(longer);
    done = close + 1;
  }
  for (std::string& name : names) name += pattern.substr(done);
  return names;
}

std::vector<std::string> parsePathList(std::string_view text) {
  if (text.find('\0') != std::string_view::npos)
    throw Failure(EINVAL, "the list of paths has a NUL byte; save it as UTF-8, one path a line");
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
  std::vector<std::string> paths;
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find_first_of("\r\n"));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    if (line.find_first_not_of(" \t") != std::string_view::npos) paths.emplace_back(line);
  }
  return paths;
}

bool isPathPattern(const std::string& name) {
  return name.find_first_of("*?[{") != std::string::npos && !isExistingName(name);
}

std::vector<std::string> expandPaths(const std::vector<std::string>& names) {
  std::set<std::string> paths;
  for (const std::string& name : names) {
    refuseUrl(name);
    std::string fixed = name;
    while (isPathPattern(fixed)) fixed = fs::path(fixed).parent_path();
    try {
      for (const std::string& rest : expandBraces(std::string_view(name).substr(fixed.size())))
        for (const fs::path& path : matchPathPattern(fixed + rest)) paths.insert(path.string());
    } catch (const fs::filesystem_error& error) {
      failOn(error.path1().empty() ? name : error.path1().string(), error.code().value());
    }
  }
  return {paths.begin(), paths.end()};
}

std::string commonDirectory(const std::vector<std::string>& paths) {
  const std::string& first = paths.front();
  const std::string shared(first.begin(), std::ranges::mismatch(first, paths.back()).in1);
  return shared.substr(0, std::max<size_t>(shared.rfind('/'), 1));
}

}  // namespace trainfs::tfs::pack
