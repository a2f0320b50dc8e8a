// How many copies of its data a layout component gets. Pure. docs/formats/layout.md.
#pragma once

#include <cstdint>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::striping {

// Whether a component names a number of copies or has a replicated chain. Such a layout needs
// record version 2, and so feature level 3.
bool usesCopies(const Layout& layout);

// The copies that the component or else its pool asks for. 0: the file system's default applies.
uint32_t requestedCopies(const Component& component, const std::vector<Pool>& pools);

// The copies that a new component gets. `domains` is the number of storage nodes that it can use.
// It limits the file system's default, but not what the component or its pool asks for.
uint32_t copiesFor(const Component& component, const std::vector<Pool>& pools,
                   uint32_t defaultCopies, uint32_t domains);

}  // namespace trainfs::striping
