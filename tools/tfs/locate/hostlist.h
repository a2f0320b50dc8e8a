// Lists of nodes as Slurm writes them: gpu[01-06,09],login1. A prefix such as rack1/ gives the rack
// of the nodes that follow it in the same item.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace trainfs::tfs {

inline constexpr size_t kHostsMax = 65536;  // in one list, with repetitions
inline constexpr size_t kHostNameBytesMax = 255;

struct Host {
  std::string name;
  std::string rack;  // empty: not given
  friend bool operator==(const Host&, const Host&) = default;
};

struct Hostlist {
  std::vector<Host> hosts;  // in the given order, each once; not empty without an error
  std::string error;
};

// Commas and white space separate items, and '#' starts a comment. Pure.
Hostlist parseHostlist(std::string_view text);

// The same for an argument, which may also be @FILE.
Hostlist readHostlist(const std::string& argument);

}  // namespace trainfs::tfs
