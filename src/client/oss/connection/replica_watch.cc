#include "client/oss/connection/replica_watch.h"

#include <algorithm>

namespace trainfs::client {

namespace {

constexpr std::chrono::milliseconds kWatchInterval{20};
// The watch goes on for this long without requests, so that not every request wakes the worker.
constexpr std::chrono::milliseconds kWatchLinger{200};

// For a whole object, if its other fragments promise no faster result. It doubles with each
// attempt.
constexpr std::chrono::seconds kLastFragmentTimeout{2};
constexpr uint32_t kLastFragmentDoublingsMax = 4;
// For a caller that names a fragment: the time for a reconnection, for a channel without progress,
// and for one request. Only the last applies to a sync, which may have much to write.
constexpr std::chrono::seconds kFragmentGrace{1}, kFragmentSilenceMax{15}, kFragmentRequestMax{300};

// A read doubles its timeout each time it runs out, so that it finishes even if all members are
// slow. The first few timeouts stay within kReadTimeoutMost. A new epoch starts over.
std::chrono::nanoseconds timeoutOfRead(const Request& request) {
  constexpr uint32_t kQuick = 3, kDoublingsMax = 10;
  const ReplicaState& state = request.replica;
  const bool sameEpoch = state.membersEpoch == state.route->head().epoch;
  const uint32_t timeouts = sameEpoch ? std::min(state.timeouts, kDoublingsMax) : 0;
  if (timeouts > kQuick) return kReadTimeoutMost * (1u << (timeouts - kQuick));
  return std::min<std::chrono::nanoseconds>(state.health->readTimeout() * (1u << timeouts),
                                            kReadTimeoutMost);
}

// For requests that only the head executes. The row that made a sent request misrouted has a higher
// epoch than the request had, so the first copy cannot be executed after the second.
bool isMisrouted(const Request& request, ChainHead head) {
  if (head.ost != request.ost) return true;
  return request.isChange() && !request.sent && !request.replica.isProbe &&
         request.replica.route->isPaused();
}

}  // namespace

bool stampEpoch(Request& request) {
  const ChainHead head = request.replica.route->head();
  const bool needsHead = request.op != BulkOp::kRead && !isParityGroup(request.chain);
  if (needsHead && isMisrouted(request, head)) return false;
  request.replica.epoch = head.epoch;
  return true;
}

bool ReplicaWatch::startRound(TimePoint now, const Request* reading) {
  if (now < nextRound_) return false;
  // All connections use the same instants, so that one wake-up serves them all.
  nextRound_ = now + kWatchInterval - now.time_since_epoch() % kWatchInterval;
  now_ = now;
  reading_ = reading;
  receivedAt_.reset();
  return true;
}

bool ReplicaWatch::canRest(TimePoint lastReply) const {
  return now_ >= std::max(lastSeen_, lastReply) + kWatchLinger;
}

// A read is slow if its channel has made no progress for the read's timeout.
bool ReplicaWatch::isSlow(const Request& request) {
  const ChannelState::Progress& progress = request.channel->progress;
  const auto timeout = timeoutOfRead(request);
  const auto longTimeout = std::max<std::chrono::nanoseconds>(timeout, kReadTimeoutMost);
  auto stalled = now_ - std::max(request.replica.routedAt, progress.at);
  // Replies to later requests do not help the oldest read: it may be waiting for a hung disk.
  if (request.id == progress.oldestRead && now_ - progress.oldestSince >= longTimeout)
    stalled = now_ - progress.oldestSince;
  if (stalled < timeout) return false;

  const auto alternative = replicas_.alternative(request);
  const bool isFragment = isParityGroup(request.chain);
  if (alternative == ReplicaTable::Alternative::kNone && !isFragment) return false;
  if (!receivedAt_) receivedAt_ = fetchReceivedAt_(now_);
  const bool receiving = now_ - *receivedAt_ < timeout;
  if (receiving && &request == reading_) return false;
  if (isFragment) {
    const uint32_t attempt = request.operation->attempt.value_or(0);
    if (attempt > 0 || request.op != BulkOp::kRead ||
        alternative != ReplicaTable::Alternative::kHealthy)
      return stalled >= kLastFragmentTimeout * (1U << std::min(attempt, kLastFragmentDoublingsMax));
  }
  // The OST or the connection is busy with other replies, or no other member looks better.
  const bool waitsLonger = receiving || now_ - request.replica.health->succeededAt() < timeout ||
                           alternative == ReplicaTable::Alternative::kDoubtful;
  return !waitsLonger || stalled >= longTimeout;
}

std::optional<ReadMove> ReplicaWatch::whyFragmentFails(const Request& request, bool awaitsMds) {
  const ChannelState& channel = *request.channel;
  const TimePoint routedAt = request.replica.routedAt;
  const bool isBroken =
      routedAt <= channel.progress.failedAt && channel.phase != ChannelPhase::kOpen;
  if (request.operation->attempt) {
    if (isBroken) return ReadMove::kConnection;
    return !awaitsMds && isSlow(request) ? std::optional(ReadMove::kSlow) : std::nullopt;
  }
  if (awaitsMds) return std::nullopt;
  if (now_ - routedAt >= kFragmentRequestMax) return ReadMove::kSlow;
  const auto stalled = now_ - std::max(routedAt, channel.progress.at);
  if (stalled < kFragmentGrace) return std::nullopt;
  if (isBroken) return ReadMove::kConnection;
  if (!replicas_.servesFragment(request)) return ReadMove::kRefused;
  if (request.op != BulkOp::kSync && stalled >= kFragmentSilenceMax) return ReadMove::kSlow;
  return std::nullopt;
}

void ReplicaWatch::check(ChannelState& channel, const Leave& leave) {
  ChannelState::Progress& progress = channel.progress;
  const Request* oldest = channel.sent.first();
  while (oldest != nullptr && oldest->op != BulkOp::kRead) oldest = oldest->next;
  const uint64_t id = oldest == nullptr ? 0 : oldest->id;
  if (std::exchange(progress.oldestRead, id) != id) progress.oldestSince = now_;

  const bool wasOverdue = std::exchange(progress.overdue, false);
  for (const bool inFlight : {true, false}) {
    for (Request* next = (inFlight ? channel.sent : channel.queue).first(); next != nullptr;) {
      Request& request = *std::exchange(next, next->next);
      if (request.replica.route == nullptr) continue;
      lastSeen_ = now_;
      const bool awaitsMds = !inFlight && channel.grants.isFetching();
      if (isParityGroup(request.chain)) {
        const auto reason = whyFragmentFails(request, awaitsMds);
        progress.overdue |= reason == ReadMove::kSlow;
        if (reason && (wasOverdue || reason != ReadMove::kSlow)) leave(request, inFlight, reason);
      } else if (request.op != BulkOp::kRead) {
        if (isMisrouted(request, request.replica.route->head())) leave(request, inFlight, {});
      } else if (request.replica.routedAt <= progress.failedAt &&
                 channel.phase != ChannelPhase::kOpen) {
        if (replicas_.alternative(request) != ReplicaTable::Alternative::kNone)
          leave(request, inFlight, ReadMove::kConnection);
      } else if (!awaitsMds && isSlow(request)) {
        // If this thread was the one that was delayed, it receives the reply before the next round.
        progress.overdue = true;
        if (wasOverdue) leave(request, inFlight, ReadMove::kSlow);
      }
    }
  }
}

}  // namespace trainfs::client
