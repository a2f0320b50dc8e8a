// Replaces a damaged object index by one with its intact records. `directory` is that of the index,
// which must be closed. These throw std::runtime_error. docs/design/damaged-osts.md.
#pragma once

#include <cstdint>
#include <string>

namespace trainfs::oss {

// `reason` names the damage. The old file stays as `data.damaged`.
void rebuildIndex(const std::string& directory, const std::string& reason, uint64_t mapBytes);

// Installs a rebuilt index if a crash has interrupted that.
void finishIndexRebuild(const std::string& directory);

}  // namespace trainfs::oss
