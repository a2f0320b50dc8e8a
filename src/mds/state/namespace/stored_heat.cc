#include "mds/state/namespace/stored_heat.h"

#include "mds/state/model/keys.h"

namespace trainfs::mds {

static_assert(kFileHeatTable.valueBytes == tiering::kHeatRecordBytes &&
              kFileHeatTable.valueBytes <= kTableValueBytesMax);

std::optional<tiering::Heat> HeatReader::find(InodeId inode) {
  if (const auto entry = table_.find(inode))
    return tiering::decodeHeat({entry->value.data(), kFileHeatTable.valueBytes});
  const auto record = view_.get(heatKey(inode));
  return record ? tiering::decodeHeat(*record) : std::nullopt;
}

}  // namespace trainfs::mds
