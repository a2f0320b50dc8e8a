// The text with which an OSS reports a disk fault (docs/formats/mds-rpc.md).
#pragma once

#include <string_view>

namespace trainfs {

// Begins the report of an OST whose own disk works. The name of the other OST follows.
constexpr std::string_view kBlockedByOtherDisk = "its server is blocked by the hung disk of ";

constexpr bool isOwnDiskFault(std::string_view fault) {
  return !fault.empty() && !fault.starts_with(kBlockedByOtherDisk);
}

}  // namespace trainfs
