// What schedules do. A long run fails if one of these has never happened.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

namespace trainfs::client_sim {

// clang-format off
inline constexpr auto kCountNames = std::to_array<std::string_view>({
    // Calls that have succeeded.
    "lookup", "stat", "list", "readlink", "getxattr", "read", "open", "create", "mkdir", "symlink",
    "link", "unlink", "rmdir", "rename", "exchange", "chmod", "chown", "truncate", "setxattr",
    "removexattr", "setstripe", "setdirstripe", "write", "fsync", "fsyncdir", "close", "child-close",
    "unmount", "shared-read", "shared-write",
    // Faults.
    "stall", "partition", "connection-reset", "eviction", "mds-restart", "mds-failover", "ost-outage",
    "refused-write", "client-crash", "client-restart", "power-cut", "killed-caller",
    "refused-rename",
    // What follows from them.
    "recall", "session-replaced", "fenced-request", "glimpse", "reordered-reply", "early-return",
    "cached-entry", "cached-attributes", "cached-page", "forget", "lock-refused", "checkpoint",
    "shared-call-killed", "shared-call-inherited", "shared-call-repeated",
    "queued-rename", "queued-replacement", "queued-link", "queued-unlink-of-link", "publication",
    "snapshot-read", "deletion-refused", "pinned-again", "snapshot-lost",
    "loss-seen", "rename-reports-loss", "change-reports-loss", "fsync-reports-loss",
    "close-reports-loss", "unmount-reports-loss", "durable-write", "calls", "steps"});
// clang-format on

using Counts = std::array<uint64_t, kCountNames.size()>;

// A name that is not in the list does not compile.
struct Counted {
  consteval Counted(const char* text)
      : index(std::ranges::find(kCountNames, text) - kCountNames.begin()),
        name(kCountNames.at(index).begin()) {}

  size_t index;
  const char* name;
};

}  // namespace trainfs::client_sim
