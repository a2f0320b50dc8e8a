// The parts of a released file that can be read while its restore goes on. They are durable, but
// not yet verified. See docs/design/buckets.md.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::client {

struct ArrivedData {
  std::shared_ptr<const Layout> layout;  // its `source` is the agent's unnamed file
  std::vector<FileRange> ranges;         // ascending
  std::string dataOnMdt;

  std::optional<uint64_t> firstMissing(FileRange wanted) const {
    uint64_t offset = wanted.offsetBytes;
    for (const FileRange range : ranges)
      if (range.offsetBytes <= offset && offset < range.endBytes()) offset = range.endBytes();
    return offset < wanted.endBytes() ? std::optional(offset) : std::nullopt;
  }
};
using ArrivedPtr = std::shared_ptr<const ArrivedData>;

}  // namespace trainfs::client
