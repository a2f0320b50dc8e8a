// Whether a move would leave data less well protected than it is.
#pragma once

#include <cstdint>

#include "mds/cluster/placement/choices.h"

namespace trainfs::mds {

// The most copies that the layout's chains keep of any byte in the range. 0: it has no chains
// there.
uint32_t copiesIn(const Layout& layout, uint64_t startBytes, uint64_t endBytes);

// Some data of a file of this size would have fewer copies.
bool losesCopies(const Layout& source, const Layout& target, uint64_t sizeBytes,
                 const Choices& choices);

// The target ends earlier, or somewhere has fewer copies, serving members or racks. This includes
// the copies of data that is yet to be written.
bool isWeaker(const Layout& source, const Layout& target, const Choices& choices,
              const OstTable& osts);

}  // namespace trainfs::mds
