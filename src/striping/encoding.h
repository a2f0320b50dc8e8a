// The layouts of erasure-coded files. Pure. docs/formats/layout.md.
#pragma once

#include <cstdint>
#include <string>

#include "trainfs/types.h"

namespace trainfs::striping {

// The part of checkLayout() that concerns parity: what is wrong, or nothing.
std::string checkEncoding(const Layout& layout);

// The target for encoding a file of `sizeBytes` that has the layout `source`, which may be encoded
// itself. It has no groups yet, and as many stripes as suit that size; placement may lower that.
Layout encodingTarget(const Layout& source, ParityCode code, uint64_t sizeBytes,
                      const std::string& pool);

// The length from which the object's FragmentShape follows. 0 if the layout is not encoded.
uint64_t encodedObjectBytes(const Layout& layout, const ObjectId& object);

}  // namespace trainfs::striping
