// The identify frame, with which a client checks that an address leads to the right OSS before it
// opens a channel there. Session numbers and OST indexes repeat between file systems, so an
// ordinary hello cannot show this. Prose: docs/formats/bulk.md. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "trainfs/protocol/bulk.h"

namespace trainfs {

// No MDT has this session, so an OSS that does not know the frame refuses it without side effects.
inline constexpr uint64_t kIdentifySession = ~uint64_t{0};

inline uint64_t targetTag(std::string_view uuid) {
  return blockSum(uuid.data(), uuid.size());
}

// A sealed request. The reply has status kOk if the OSS has that OST and its UUID has that tag.
inline BulkHeader makeIdentify(uint16_t version, uint32_t ost, uint64_t tag) {
  BulkHeader header{.version = version,
                    .op = BulkOp::kHello,
                    .requestId = tag,
                    .session = kIdentifySession,
                    .chain = ost,
                    .ost = version == kBulkVersionShared ? ost : 0};
  sealHead(header, {});
  return header;
}

inline bool isIdentify(const BulkHeader& header) {
  return header.op == BulkOp::kHello && header.session == kIdentifySession;
}

}  // namespace trainfs
