// The lists that a caller of Mds.status can select. Every reply has the file system's name, its
// MDTs, configuration, feature level and number of sessions. docs/formats/mds-rpc.md, "Status".
#pragma once

#include <cstdint>

namespace trainfs {

using StatusSections = uint8_t;

// They are sent in this order.
inline constexpr StatusSections kStatusChains = 1;    // with their resyncs
inline constexpr StatusSections kStatusOsts = 2;      // with their addresses and scrubs
inline constexpr StatusSections kStatusSessions = 4;  // of clients
inline constexpr StatusSections kStatusRefused = 8;   // targets that could not register

inline constexpr StatusSections kStatusSummary = 0;
inline constexpr StatusSections kStatusTargets = kStatusChains | kStatusOsts | kStatusRefused;
inline constexpr StatusSections kStatusAll = kStatusTargets | kStatusSessions;

}  // namespace trainfs
