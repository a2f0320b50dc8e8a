// The command line of `tfs setstripe` as a layout. Pure.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "tfs/cli/command_line.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

struct SetstripeRequest : ParsedOptions {
  bool remove = false;   // -d
  std::string copyFrom;  // --copy: the layout of this path
  std::string yamlFrom;  // --yaml: the layout in this template
  Layout layout;         // no components: nothing was asked for but the default
  std::optional<ParityCode> parity;  // --parity, which is not in `layout`; empty for "none"
  mode_t mode = 0666;    // of a new file, before the umask
  std::vector<std::string> paths;
};

// For a command that also takes the options of setstripe. Its own options come first, and it needs
// no paths.
SetstripeRequest parseLayoutOptions(int argc, char** argv, const OptionTable& ownOptions);
SetstripeRequest parseSetstripe(int argc, char** argv);

}  // namespace trainfs::tfs
