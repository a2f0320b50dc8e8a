// The options with which tfs pack and tfs index choose their files.
#pragma once

#include <string>
#include <vector>

#include "tfs/cli/command_line.h"

namespace trainfs::tfs {

// --suffix. It adds ".json" for "json", "*.JSON" and ".json.gz".
CommandOption jsonlSuffixOption(std::vector<std::string>& suffixes);

// Returns `paths` and the lines of the files of --files-from. Throws Failure.
std::vector<std::string> withListedPaths(std::vector<std::string> paths,
                                         const std::vector<std::string>& lists);

}  // namespace trainfs::tfs
