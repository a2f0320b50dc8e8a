// tfs index: writes the binary indexes of a corpus, or of packed shards. Failures of single files
// go to `workers`, and are then thrown as one Failure. docs/formats/indexes.md.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "pack/index.h"
#include "pack/workers.h"

namespace trainfs::tfs::pack {

struct IndexJob {
  std::string output;  // empty: the place where readers look by default
  std::vector<std::string> jsonlSuffixes{".jsonl", ".ndjson"};  // in lower case
  bool rereadsAll = false;
};

struct IndexTotals {
  uint64_t files = 0, samples = 0, unchangedFiles = 0;
  std::vector<std::string> warnings;
  std::string directory;  // of the indexes, if there is only one
  uint64_t directories = 1;
};

// `names` are paths and patterns.
IndexTotals indexDataset(const IndexJob& job, const std::vector<std::string>& names,
                         Workers& workers);

// Throws if the shard has a binary index that differs from `index`.
void verifyBinaryIndex(const std::string& directory, const ListedShard& listed,
                       const ShardIndex& index);

}  // namespace trainfs::tfs::pack
