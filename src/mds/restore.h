// trainfs-mds --restore: fills an empty replica from a recovery checkpoint.
#pragma once

#include <string>

#include "mds/served_mdt.h"

namespace trainfs::mds {

// The target is locked, and its store is not open. After a failure it is still empty. Throws
// std::runtime_error or kj::Exception.
void restoreMdt(const MdtConfig& mdt, const std::string& dumpFile);

}  // namespace trainfs::mds
