// Writes one shard. Failures are thrown as Failure.
#pragma once

#include <string>

#include "pack/plan.h"
#include "pack/workers.h"

namespace trainfs::tfs::pack {

// Compresses a few files of each type, to predict the sizes of all.
SizeEstimate estimateSizes(const std::string& source, const std::vector<SourceFile>& files,
                           Codec codec);

// The partial tar files must exist. The index is written last, and marks the shard as finished.
// Returns the size of the tar files.
uint64_t writeShard(const std::string& source, const std::string& target, const PlannedShard& shard,
                    Codec codec, Workers& workers);

}  // namespace trainfs::tfs::pack
