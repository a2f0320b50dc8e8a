#include "process/mount_source.h"

#include <sstream>

#include "base/server_list.h"

namespace trainfs {

std::string parseMountSource(const std::string& text, MountSource& source) {
  const size_t split = text.find(":/");
  if (split == std::string::npos || split == 0)
    return "'" + text +
           "' is not a valid source: expected HOST[:PORT][,HOST...]:/FSNAME[/DIRECTORY]";
  std::istringstream path(text.substr(split + 2));
  std::getline(path, source.fsname, '/');
  if (source.fsname.empty())
    return "'" + text + "' has no file system name: expected HOST:/FSNAME[/DIRECTORY]";
  std::string name;
  while (std::getline(path, name, '/') && name != "." && name != "..")
    if (!name.empty()) source.directory.push_back(name);
  if (name == "." || name == "..")
    return "'" + text + "' contains '" + name + "': give the directory's path without '.' or '..'";
  const auto wrong = parseServerList(std::string_view(text).substr(0, split), source.servers);
  return wrong.empty() ? wrong : "in '" + text + "', " + wrong;
}

}  // namespace trainfs
