// The name by which the programs of one machine know that they share a node.
#pragma once

#include <unistd.h>

#include <array>
#include <string>

namespace trainfs {

inline std::string ownHostName() {
  std::array<char, 256> name{'?'};
  gethostname(name.data(), name.size() - 1);
  return name.data();
}

}  // namespace trainfs
