// The formats of `tfs find -printf`: those of lfs, and the most common ones of find(1). Pure, but
// for the names of users and groups.
#pragma once

#include <cstddef>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "tfs/find/find_tests.h"

namespace trainfs::tfs {

struct PrintFormat {
  struct Piece {
    std::string text;       // printed before the directive
    std::string directive;  // "s", "Lc", "T@"; empty: none
    size_t width = 0;
    bool alignsLeft = false, padsWithZeros = false;
  };
  std::string error;  // not empty: the format is wrong, and how
  std::vector<Piece> pieces;
};

inline constexpr const char* kLsFormat = R"(%i\t%k\t%M\t%n\t%u\t%g\t%s\t%t\t%p\n)";

PrintFormat parsePrintFormat(const std::string& text);

// A value that is unknown is printed as "?". Nothing: the format needs the attributes of a file
// that has been removed or cannot be examined.
std::optional<std::string> formatFound(const PrintFormat& format, const Candidate& file);

// For --json.
nlohmann::json foundJson(const std::string& path, const struct stat& attributes);

}  // namespace trainfs::tfs
