// The heat of files in the store. From kLevelScale on it goes into a tiered table. A file's own
// record from a lower level counts until the table has the file. It stays until the file goes,
// because erasing it would dirty a page for each file.
#pragma once

#include <optional>

#include "mds/state/namespace/tiered_table.h"
#include "tiering/heat.h"

namespace trainfs::mds {

// The view must not change while the reader exists.
class HeatReader {
 public:
  explicit HeatReader(const View& view) : view_(view), table_(view, kFileHeatTable) {}

  // Nothing: the file has no heat, or it is corrupt.
  std::optional<tiering::Heat> find(InodeId inode);

 private:
  const View& view_;
  TableReader table_;
};

}  // namespace trainfs::mds
