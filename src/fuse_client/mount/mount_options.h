// The command line of trainfs-client, which is that of a mount helper (mount(8), "External
// helpers"). Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "client/options/option_table.h"
#include "trainfs/base/config.h"

namespace trainfs::client {

struct MountOptions : ClientOptions {
  std::string source;  // as given: HOST[:PORT][,HOST...]:/fsname[/DIRECTORY]
  std::vector<HostPort> servers;
  std::string fsname;
  std::vector<std::string> directory;  // below the file system's root; what is mounted
  std::string mountPoint;

  bool foreground = false, verbose = false;
  bool checkOnly = false;                // the command line, and nothing else
  bool remount = false, sloppy = false;  // for remount():
  std::vector<std::string> lists;        // as after each -o
  bool hasReadOnlyKey = false;           // not an option: main() sets it
  std::vector<std::string> kernelOptions;  // for the kernel, by way of libfuse
};

// What to print and how to end, when there is nothing to mount.
struct MountUsage {
  int status;
  std::string text;
};

// Fills in `options`, or says why not.
std::optional<MountUsage> parseMountOptions(int argc, const char* const* argv,
                                            MountOptions& options);

// "HOST[:PORT][,HOST[:PORT]...]:/fsname[/DIRECTORY]". Returns what is wrong with it, or an empty
// string.
std::string parseSource(const std::string& source, MountOptions& options);
// A list as after -o. `sloppy`: unknown ones are ignored. Returns what is wrong with it, or an
// empty string.
std::string parseOptionList(const std::string& list, bool sloppy, MountOptions& options);

// What of the options does not go together, or an empty string.
std::string checkTogether(const MountOptions& options);
// What is wrong with making a mount with `present` options one with `wanted`: the first one that
// can be set at the mount only. Or an empty string.
std::string checkRemount(const MountOptions& present, const MountOptions& wanted);
// Of these, gives up those that nobody has typed: that are as `listed` in /etc/fstab by now, from
// where mount(8) adds them. Returns their names.
std::vector<std::string> leaveFixed(const MountOptions& present, const MountOptions& listed,
                                    MountOptions& wanted);

}  // namespace trainfs::client
