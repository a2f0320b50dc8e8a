// tfs du --parity: what erasure coding has saved in a tree, and what it could save.
#pragma once

#include <string>
#include <vector>

namespace trainfs::tfs {

// Walks the trees. Returns the exit status.
int printParityUsage(const std::vector<std::string>& paths, bool addsTotal, bool json);

}  // namespace trainfs::tfs
