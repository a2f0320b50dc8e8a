// How many files and sockets this process may have open.
#pragma once

#include <cstddef>

namespace trainfs {

// As many as the system lets it have: shells and service managers begin with 1,024. Returns that.
size_t raiseDescriptorLimit();

}  // namespace trainfs
