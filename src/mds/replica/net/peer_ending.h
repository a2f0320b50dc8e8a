// How the peer has ended a connection.
#pragma once

#include <cstdint>

namespace trainfs::mds {

enum class PeerEnding : uint8_t {
  kOther,   // it has not, or the connection timed out, or its last message is incomplete
  kClosed,  // in order, by a FIN
  kReset,
};

}  // namespace trainfs::mds
