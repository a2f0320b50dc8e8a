// Messages between replicas as bytes, without the entries that go with some. Little-endian. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "mds/replica/raft/raft_library.h"
#include "mds/state/model/log_entry.h"

namespace trainfs::mds {

// `snapshot`: what a message that tells of one is about.
std::string encodeMessage(const raft_message& message, const LogPrefix& snapshot);

// Nothing: damaged, of another version, or such that the library would not survive it. The entries
// and members of the message are not set; `snapshot` is, if it tells of one.
std::optional<raft_message> decodeMessage(std::string_view bytes, LogPrefix& snapshot);

// Encoded as the library does, which also reads them.
raft_configuration toLibrary(const Members& members);
Members fromLibrary(const raft_configuration& configuration);

}  // namespace trainfs::mds
