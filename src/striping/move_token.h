// The token of a move says whether it unshares a file for a writer, or migrates it. The MDT stores
// the token, so every leader can tell the two apart at every feature level. Pure.
#pragma once

#include <cstdint>

namespace trainfs {

// The two highest bits are 01 for an unsharing move. The highest one is set for a migration.
constexpr uint64_t moveToken(uint64_t random, bool unshares) {
  return unshares ? (random >> 2) | (uint64_t{1} << 62) : random | (uint64_t{1} << 63);
}

constexpr bool isUnsharingToken(uint64_t token) {
  return token >> 62 == 1;
}

}  // namespace trainfs
