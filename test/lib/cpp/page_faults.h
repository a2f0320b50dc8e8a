// What a bad disk can do to a file of pages.
#pragma once

#include <algorithm>
#include <string>

#include "lib/cpp/seed.h"

namespace trainfs::test {

// `older` is an earlier content of the file.
inline std::string damaged(std::string file, const std::string& older, Random& random) {
  constexpr size_t kPage = 4096;
  const auto anyPage = [&] { return random.between(0, (file.size() - 1) / kPage) * kPage; };
  const size_t at = anyPage();
  const auto replacePage = [&](std::string content) {
    content.resize(kPage);
    return file.replace(at, kPage, content);
  };
  switch (random.between(0, 5)) {
    case 0: {
      char& byte = file[std::min<size_t>(at + random.between(0, random.chance(50) ? 40 : kPage - 1),
                                         file.size() - 1)];
      byte = static_cast<char>(byte ^ 1 << random.between(0, 7));
      return file;
    }
    case 1:
      return replacePage("");
    case 2:
      return replacePage(file.substr(anyPage(), kPage));
    case 3:
      return replacePage(older.substr(std::min(at, older.size()), kPage));
    case 4:
      return file.substr(0, at + random.between(0, kPage - 1));
    default:
      return older;
  }
}

}  // namespace trainfs::test
