// Decides from the way in which a session's two connections end whether its process has exited: see
// Lifeline in mds.capnp. Pure. It is valid for one attachment of the session.
#pragma once

#include <kj/time.h>

#include <cstdint>
#include <optional>

#include "mds/replica/net/peer_ending.h"

namespace trainfs::mds {

class ExitWatch {
 public:
  enum class Line : uint8_t { kMain, kLifeline };
  // The kernel closes both sockets together, but it may have to send a packet again.
  static constexpr kj::Duration kGapMax = 2 * kj::SECONDS;

  ExitWatch() = default;
  explicit ExitWatch(uint64_t token) : token_(token) {}

  // False: the token is wrong, or has been used.
  bool arm(uint64_t token, bool resetsMain) {
    if (token == 0 || token != token_) return false;
    token_ = 0;
    isArmed_ = true;
    resetLine_ = resetsMain ? Line::kMain : Line::kLifeline;
    return true;
  }

  bool isArmed() const { return isArmed_; }

  // Call it once for each line. True: the process has exited.
  bool ended(Line line, PeerEnding ending, kj::TimePoint now) {
    if (ending != (line == resetLine_ ? PeerEnding::kReset : PeerEnding::kClosed)) isArmed_ = false;
    if (!isArmed_) {
      token_ = 0;
      return false;
    }
    if (firstEnd_) return now - *firstEnd_ <= kGapMax;
    firstEnd_ = now;
    return false;
  }

 private:
  uint64_t token_ = 0;
  bool isArmed_ = false;
  Line resetLine_ = Line::kMain;
  std::optional<kj::TimePoint> firstEnd_;
};

}  // namespace trainfs::mds
