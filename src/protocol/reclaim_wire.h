// A reclaim on the wire, for both ends. Pure.
#pragma once

#include <optional>

#include "mds.capnp.h"
#include "trainfs/protocol/reclaim.h"

namespace trainfs {

void encodeReclaim(const std::optional<Reclaim>& reclaim, rpc::SessionRequest::Builder out);
// Nothing: the request has none, or one of more than kReclaimedMax.
std::optional<Reclaim> decodeReclaim(rpc::SessionRequest::Reader in);

}  // namespace trainfs
