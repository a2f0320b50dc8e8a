// The state of a channel that moves with it from one connection to the next. OssChannel owns it.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <optional>
#include <string>

#include "client/oss/connection/grant_wait.h"
#include "client/oss/data_request.h"

namespace trainfs::client {

struct Session {
  SessionId id;
  uint32_t epoch = 0;
  friend bool operator==(const Session&, const Session&) = default;
};

struct ChannelKey {
  uint16_t mdt = 0;
  uint32_t ost = 0;
  uint32_t lane = 0;  // below kBulkLanesMax
};

// Delays between attempts: 10 ms, doubling up to 1 s, each shortened at random by up to half.
class Backoff {
 public:
  static constexpr std::chrono::milliseconds kLeast{10}, kMost{1000};

  void failed();
  void failedForLong() {
    delay_ = kMost;
    failed();
  }
  void reset() { *this = {}; }
  TimePoint nextAttempt() const { return nextAttempt_; }

 private:
  std::chrono::milliseconds delay_ = kLeast;
  TimePoint nextAttempt_;
};

// After kBusy, a channel reserves a buffer on the OSS for each write, until kWritesToReserve
// reservations in a row did not have to wait.
class WriteReservation {
 public:
  static constexpr uint32_t kWritesToReserve = 16;

  enum class Step { kSend, kReserve, kWait };
  Step beforeWrite();
  void answered(bool waited);
  void congested() { writesLeft_ = kWritesToReserve; }
  void cancel() { state_ = State::kNone; }

 private:
  enum class State { kNone, kRequested, kGranted };
  State state_ = State::kNone;
  uint32_t writesLeft_ = 0;
};

enum class ChannelPhase {
  kClosed,
  kHelloDue,
  kGreeting,
  kOpen,
  kAbandoned,  // closes as soon as none of its frames is partly sent or received
};
enum class ChannelMove {
  kNone,
  kWhenAnswered,  // to another connection to the same port
  kAtOnce,
};

struct ChannelState {
  // Unanswered requests go back to the queue, in order, before those that were never sent. Returns
  // true if one of them is a write or a punch.
  bool close();

  const ChannelKey key;
  const std::function<void()> relocate = {};  // see OssChannel::relocate()
  std::atomic<uint32_t> load{0}, chainVersion{0};

  // Guarded by the mutex of the ChannelMux that the channel is attached to.
  ChannelPhase phase = ChannelPhase::kClosed;
  ChannelMove move = ChannelMove::kNone;
  bool scheduled = false;  // in the list of channels that may have a frame to send
  Session session = {};  // only the worker changes it, so the worker may read it without the mutex
  uint64_t controlId = 0;  // of the hello or reservation that is unanswered
  WriteReservation reservation = {};
  GrantWait grants = {};
  RequestList queue = {};  // not sent
  RequestList sent = {};   // sent or being sent, in order, not answered
  uint32_t orphans = 0;    // unanswered, but moved to another member; they count in the window

  // The rest belongs to the worker's thread.
  struct Retry {
    Backoff backoff;
    TimePoint greetBy;
    std::optional<Session> stale;   // the OSS refused it
    std::optional<Session> denied;  // in all hellos since `deniedSince`
    TimePoint deniedSince;
    bool complained = false;  // one log line per outage
  } retry = {};
  // For ReplicaWatch.
  struct Progress {
    TimePoint at, failedAt;
    TimePoint orphanSentAt;  // of the first orphan, if that is a read
    uint64_t oldestRead = 0;
    TimePoint oldestSince;
    bool overdue = false;  // the last round found a slow read
  } progress = {};
};

// Names a connection and its channels in the log.
struct ConnectionName {
  std::string of(const ChannelState& channel) const;

  std::string text;
  bool shared = false;
};

}  // namespace trainfs::client
