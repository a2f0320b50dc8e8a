#include "mds/state/namespace/buckets/origins.h"

namespace trainfs::mds {

std::optional<OriginRecord> findOrigin(const View& view, InodeId file) {
  const auto bytes = view.get(originKey(file));
  return bytes ? decodeOrigin(*bytes) : std::nullopt;
}

void putOrigin(Txn& txn, InodeId file, const OriginRecord& record) {
  txn.put(originKey(file), encodeOrigin(record));
}

}  // namespace trainfs::mds
