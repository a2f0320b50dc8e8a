// Finds what the paths and patterns of a command line name. python/trainfs/_sources.py has the same
// rules. Failures are thrown as Failure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace trainfs::tfs::pack {

inline constexpr size_t kBraceNamesMax = 1 << 20;

// Expands {000..127} and {a,b}. Braces do not nest, and any others are literal. Pure.
std::vector<std::string> expandBraces(std::string_view pattern, size_t namesMax = kBraceNamesMax);

// One path on each line, without a byte order mark, CRs and blank lines. Pure.
std::vector<std::string> parsePathList(std::string_view text);

// A name that exists is no pattern, whatever characters it has.
bool isPathPattern(const std::string& name);

// Expands braces, *, ?, [] and **. Each name, and each alternative of its braces, needs a match.
// Returns absolute paths, sorted and distinct.
std::vector<std::string> expandPaths(const std::vector<std::string>& names);

// The innermost directory that has all these results of expandPaths() below it.
std::string commonDirectory(const std::vector<std::string>& paths);

}  // namespace trainfs::tfs::pack
