// A temporary store on the disk of an MDT, for the values that a long snapshot saves.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "mds/state/store/store.h"

namespace trainfs::mds {

// Its files have no names once this returns, so a crash leaves nothing. It has no room when it is
// larger than the disk's free space. Only one thread at a time may call this for a directory.
// Throws if the disk refuses.
std::unique_ptr<Store> openScratchStore(const std::string& directory, uint64_t mapBytes);

}  // namespace trainfs::mds
