// The command line of `tfs migrate` for file data, and the options that `tfs mirror` shares. Pure.
#pragma once

#include <string>

#include "tfs/cli/command_line.h"
#include "tfs/move/migration.h"

namespace trainfs::tfs {

// True if the command line has -m, and so moves directories between MDTs.
bool namesMdt(int argc, char** argv);

struct MigrateRequest : ParsedOptions {
  std::string copyFrom;  // --copy: the caller reads that layout into the change
  std::string yamlFrom;  // --yaml: likewise
  std::string listFrom;  // --files-from: the caller reads the paths; "-" is standard input
  bool listHasNuls = false;
  Migration migration;
};
MigrateRequest parseMigrate(int argc, char** argv);

// The options that say how files are moved.
OptionTable moveOptions(Migration& migration);
CommandOption bandwidthOption(uint64_t& bytesPerSecond);

}  // namespace trainfs::tfs
