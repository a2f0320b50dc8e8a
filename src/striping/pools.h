// Pools of OSTs: what a layout that names one may ask for, and where its files may go. Pure.
#pragma once

#include <string>
#include <vector>

#include "striping/placement.h"
#include "trainfs/types.h"

namespace trainfs::striping {

// Null: there is none of that name.
const Pool* findPool(const std::vector<Pool>& pools, const std::string& name);

// What is wrong with the pools that a layout names, in words for the user; empty if nothing is. A
// pool must be there and have OSTs, and OSTs that are asked for by name must be among them.
std::string checkPools(const Layout& layout, const std::vector<Pool>& pools);

}  // namespace trainfs::striping
