// The kernel's table of mounts; see proc_pid_mountinfo(5).
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace trainfs {

inline constexpr const char* kMountinfoPath = "/proc/self/mountinfo";

// The paths and the source are unescaped.
struct MountLine {
  std::string id, parentId;
  dev_t device = 0;
  std::string root, mountPoint, options, type, source, superOptions;
};

bool parseMountLine(const std::string& line, MountLine& result);

// In the kernel's order: a mount follows those that it hides. Malformed lines are left out.
std::vector<MountLine> parseMountLines(const std::string& text);
// Empty if /proc is not mounted.
std::vector<MountLine> readMountLines(const std::string& path = kMountinfoPath);

}  // namespace trainfs
