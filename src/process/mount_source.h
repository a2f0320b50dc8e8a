// The name of a file system or of a directory in it: HOST[:PORT][,HOST...]:/FSNAME[/DIRECTORY].
// Pure.
#pragma once

#include <string>
#include <vector>

#include "trainfs/base/host_port.h"

namespace trainfs {

struct MountSource {
  std::vector<HostPort> servers;
  std::string fsname;
  std::vector<std::string> directory;  // the names below the file system's root
};

// Returns what is wrong, or an empty string.
std::string parseMountSource(const std::string& text, MountSource& source);

}  // namespace trainfs
