// Finds the samples in a JSONL file or a tar file that another program has written. Pure.
// Malformed input is thrown as Failure with EBADMSG or EFBIG, without the name of the file.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "pack/binary_index.h"
#include "pack/files.h"

namespace trainfs::tfs::pack {

struct CorpusInput {
  uint64_t sizeBytes = 0;
  // Returns exactly this range, of at most kPieceBytes. The result is valid until the next call.
  std::function<std::string_view(uint64_t offsetBytes, size_t lengthBytes)> read;
};

struct ScannedCorpus {
  uint64_t samples = 0;
  std::vector<std::string> warnings;  // at most one of each kind
  bool isSingleArray = false;         // the only row is an array
};

// Both pass what follows the header of the binary index to `body`.
ScannedCorpus scanJsonLines(const CorpusInput& input, const PieceSink& body);
ScannedCorpus scanTar(const CorpusInput& input, const PieceSink& body);

}  // namespace trainfs::tfs::pack
