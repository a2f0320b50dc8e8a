// What the reader of whole encoded objects needs from the rest of the DataClient. Thread-safe.
// Design: docs/design/parity.md, "Reads".
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <vector>

#include "client/oss/data_client.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/types.h"

namespace trainfs::client {

constexpr bool isWholeEncoded(const ObjectId& object, ChainId chain) {
  return isParityGroup(chain) && !fragmentOf(object);
}

// From best to worst.
enum class FragmentState : uint8_t {
  kReady,    // also while the group's row is unknown
  kSuspect,  // its member serves, but is inactive or has recently failed to answer
  kDown,     // a member with its data may return
  kLost,     // no member has its data
};
using GroupState = std::array<FragmentState, kFragmentsMax>;

// Set if a request for a fragment serves a whole object. It then gives up early on its member, and
// later with each further attempt. The first attempt is 0.
using FragmentAttempt = std::optional<uint32_t>;

// No completion runs before its call returns, unless on another thread.
class FragmentSource {
 public:
  // It may start probes of suspect members.
  virtual GroupState groupState(const ObjectRef& whole) = 0;

  // As in DataClient, for anything but whole encoded objects.
  virtual void sendRead(const std::vector<ReadPiece>& pieces, FragmentAttempt attempt,
                        DataClient::Completion done, Unwanted unwanted) = 0;
  virtual void sendChecksums(const std::vector<SearchPiece>& pieces, FragmentAttempt attempt,
                             DataClient::ChecksumCompletion done, Unwanted unwanted) = 0;
  virtual void sendSeek(const std::vector<SearchPiece>& pieces, Sought sought,
                        FragmentAttempt attempt, DataClient::SeekCompletion done) = 0;
  virtual void sendStat(const std::vector<ObjectRef>& objects, bool evicts, FragmentAttempt attempt,
                        DataClient::StatCompletion done) = 0;

  // Completes on a worker thread after the delay, or earlier with a new map. Its only errors are
  // EINTR and ESHUTDOWN.
  virtual void after(std::chrono::milliseconds delay, DataClient::Completion done,
                     Unwanted unwanted) = 0;

 protected:
  ~FragmentSource() = default;
};

}  // namespace trainfs::client
