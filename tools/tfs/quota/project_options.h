// The command line of `tfs project`. Pure, but for names of projects.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tfs/cli/command_line.h"

namespace trainfs::tfs {

struct ProjectRequest : ParsedOptions {
  enum Action { kList, kSet, kCheck, kClear };

  Action action = kList;
  std::optional<uint32_t> project;  // none: kSet sets the flag only, kCheck takes that of the path
  bool inherit = false;             // kSet: of directories, the flag
  bool keep = false;                // kClear: the project stays, the flag goes
  unsigned depthMax = 1;            // 0: the path itself, 1: a directory's entries, too
  bool nul = false, json = false;
  std::vector<std::string> paths;
};

ProjectRequest parseProject(int argc, char** argv);

}  // namespace trainfs::tfs
