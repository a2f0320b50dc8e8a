// The command line of `tfs getstripe`. Pure.
#pragma once

#include <string>
#include <vector>

#include "tfs/cli/command_line.h"
#include "tfs/layout/layout_format.h"

namespace trainfs::tfs {

struct GetstripeRequest : ParsedOptions {
  Selection selection;
  int depthMax = 1;  // of directories gone into: 0 none, 1 the ones named, -1 all below
  bool followSymlinks = true;
  bool mdtIndex = false;
  bool json = false;
  std::vector<std::string> paths;
};

GetstripeRequest parseGetstripe(int argc, char** argv);

}  // namespace trainfs::tfs
