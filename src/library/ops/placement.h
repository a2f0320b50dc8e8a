// Where the data of a file is, and how many copies it has.
#pragma once

#include <span>
#include <string>

#include "library/ops/call.h"
#include "trainfs.h"

namespace trainfs::library {

// See trainfs_locate().
Task<Result<size_t>> locate(Call& call, const Found& file, uint64_t offsetBytes,
                            std::span<trainfs_block> blocks);

// It blocks its thread while it moves the data, so it must not run in a batch.
Task<Status> setCopies(Call& call, const Found& file, uint32_t copies, std::string& message);

}  // namespace trainfs::library
