// The inodes of one MDT at or below which a client has lost a change. They travel in an
// ActivityReport of their own. Pure. docs/design/lost-changes.md, "Other nodes".
#pragma once

#include <capnp/any.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "trainfs/types.h"

namespace trainfs::activity {

constexpr size_t kLossNoticesMax = 256;
constexpr std::chrono::seconds kLossNoticeTime = std::chrono::hours(1);

// The value grows with each further loss there.
using LossNotices = std::map<InodeId, uint64_t>;

void encodeLossNotices(const LossNotices& notices, capnp::AnyPointer::Builder out);
// None: it is another kind of report. Throws kj::Exception for a malformed message.
std::optional<LossNotices> decodeLossNotices(capnp::AnyPointer::Reader in);

}  // namespace trainfs::activity
