#include "client/mds/session/call_runner.h"

#include <algorithm>

#include "protocol/replica_condition.h"
#include "trainfs/base/exception_words.h"

namespace trainfs::client {

kj::Promise<void> CallRunner::afterMutations() {
  auto paf = kj::newPromiseAndFulfiller<void>();
  afterMutations_ = kj::mv(paf.fulfiller);
  return kj::mv(paf.promise);
}

kj::Promise<void> CallRunner::run(std::unique_ptr<MdsCall> call) {
  const bool needsLease = !call->keepsIdle;
  if (needsLease) renewal_.beginCall();
  KJ_DEFER(if (needsLease) renewal_.endCall());
  mutations_ += call->mutation;
  try {
    // A recall waits for an urgent report, which a late change cannot undo.
    bool turn = call->touched.empty() || call->urgent || co_await comesToItsTurn(*call);
    if (turn && (!call->needsSlot() || co_await getsSlot(*call))) co_await attempts(*call);
  } catch (const kj::Exception& exception) {
    link_.reportFailure(exception);
    call->fail(EIO);
  }
  if (call->givenUp) {
    for (const InodeId inode : call->touched)
      if (--givenUp_[inode] == 0) givenUp_.erase(inode);
    for (auto& waiter : std::exchange(awaitingOutcome_, {})) waiter->fulfill();
    if (!call->touched.empty()) events_.forgetLateMutation();
  }
  if (!call->mutation) co_return;
  if (call->kind == MdsCallKind::kAccessed && std::exchange(unsettled_, false)) link_.wakeWaiters();
  if (--mutations_ == 0 && afterMutations_.get() != nullptr) afterMutations_->fulfill();
}

// False: the call has timed out without being sent.
kj::Promise<bool> CallRunner::comesToItsTurn(MdsCall& call) {
  const auto deadline = timer_.now() + softTimeout();
  const auto isInDoubt = [this](InodeId inode) { return givenUp_.contains(inode); };
  while (std::ranges::any_of(call.touched, isInDoubt)) {  // on soft mounts only
    if (timer_.now() >= deadline) {
      call.fail(EIO);
      co_return false;
    }
    std::erase_if(awaitingOutcome_, [](auto& waiter) { return !waiter->isWaiting(); });
    auto outcome = kj::newPromiseAndFulfiller<void>();
    awaitingOutcome_.push_back(kj::mv(outcome.fulfiller));
    co_await outcome.promise.exclusiveJoin(timer_.atTime(deadline));
  }
  co_return true;
}

// False: the call has timed out. On a soft mount, mutations that timed out can hold all slots.
kj::Promise<bool> CallRunner::getsSlot(MdsCall& call) {
  auto slot = slots_.take(call.urgent);
  if (options_.soft) slot = timer_.timeoutAfter(softTimeout(), kj::mv(slot));
  try {
    call.slot = co_await slot;
    co_return true;
  } catch (const kj::Exception&) {
    call.fail(EIO);
    co_return false;
  }
}

bool CallRunner::maySend(const MdsCall& call) const {
  return link_.isConnected() && !link_.awaitsLifeline && (!link_.idle || call.keepsIdle) &&
         (!unsettled_ || call.mutation);
}

// A call that the server cannot serve now is sent again after a delay. After a lost connection, it
// is sent again when the session has been resumed.
kj::Promise<void> CallRunner::attempts(MdsCall& call) {
  auto started = timer_.now();
  auto delay = MdsServers::kRetryDelayMin;
  uint32_t resent = 0;
  uint64_t sentIn = 0;  // incarnation of the session it was sent in; 0: not sent
  bool lingering = false;
  Recorded<BusySlotRecord> busy;
  KJ_DEFER(lingering_ -= lingering);
  KJ_DEFER(if (call.opens) creates_.erase(call.slot.number()));
  for (;;) {
    while (!maySend(call)) {
      if (link_.denied) co_return call.fail(EACCES);
      if (!options_.soft || lingering || call.givenUp) {
        co_await link_.nextChange();
        continue;
      }
      const bool inTime = co_await linkChangesBefore(started + softTimeout());
      if (!inTime && !timeOut(call, sentIn != 0, lingering)) co_return;
    }
    if (call.mutation && sentIn != link_.incarnation) {
      if (sentIn != 0) co_return call.fail(EIO);  // its outcome is lost with the earlier session
      call.sequence = slots_.nextSequence(call.slot.number());
      busy = {options_.records,
              {SessionId{link_.id}, call.slot.number(),
               call.truncates ? call.touched.front() : kNoInode}};
    }
    if (call.opens) creates_[call.slot.number()] = call.sequence;
    sentIn = link_.incarnation;
    bool disconnected = false;
    const auto sentAt = timer_.now();
    try {
      auto connection = kj::addRef(*link_.connection);
      if (options_.statistics != nullptr && resent++ != 0) ++options_.statistics->mdsResent;
      if (!call.waits) renewal_.awaitReply();
      KJ_DEFER(if (!call.waits) renewal_.noteReply());
      call.sent = MdsCall::Clock::now();
      call.statistics = options_.statistics;
      co_await call.send(*connection->session, leases_);
      co_return;
    } catch (const kj::Exception& exception) {
      disconnected = exception.getType() == kj::Exception::Type::DISCONNECTED;
      if (exception.getType() == kj::Exception::Type::UNIMPLEMENTED)
        co_return call.fail(EOPNOTSUPP);
      if (words(exception).starts_with(kOnlyReplicaDamaged)) co_return call.fail(EIO);
      if (!disconnected && delay == MdsServers::kRetryDelayMin && refused_ == 0)
        spdlog::warn("MDS request failed, retrying: {}", words(exception));
    }
    // The timeout of a soft mount does not count the time that a call waits for other clients.
    if (call.waits && timer_.now() - sentAt > MdsServers::kRetryDelayMax) started = timer_.now();
    if (!disconnected) renewal_.renewNow();
    if (options_.soft && timer_.now() - started > softTimeout() && !timeOut(call, true, lingering))
      co_return;
    // The session may learn of a lost connection a little later than the call.
    if (disconnected)
      co_await timer_.afterDelay(MdsServers::kRetryDelayMin);
    else if (!co_await backOff(call, delay))
      co_return;
    delay = kj::min(delay * 2, MdsServers::kRetryDelayMax);
  }
}

kj::Promise<bool> CallRunner::linkChangesBefore(kj::TimePoint deadline) {
  const auto left = kj::max(deadline - timer_.now(), 0 * kj::SECONDS);
  auto changed = link_.nextChange().then([] { return true; });
  return changed.exclusiveJoin(timer_.afterDelay(left).then([] { return false; }));
}

// The request may be waiting for an OST that is down. It must not keep a slot from others
// meanwhile, unless the slot identifies it. False: it has failed.
kj::Promise<bool> CallRunner::backOff(MdsCall& call, kj::Duration delay) {
  // However many requests the MDS has refused, it gets about 500 of them again per second.
  constexpr auto kRetrySpacing = 2 * kj::MILLISECONDS;
  const bool yields = call.needsSlot() && !call.mutation;
  if (yields) call.slot = {};
  {
    ++refused_;
    KJ_DEFER(--refused_);
    co_await timer_.afterDelay(kj::max(delay, refused_ * kRetrySpacing));
  }
  co_return !yields || co_await getsSlot(call);
}

// Fails the call of a soft mount with EIO. True: it must be sent all the same.
bool CallRunner::timeOut(MdsCall& call, bool wasSent, bool& lingering) {
  constexpr size_t kLingeringMax = 4'096;
  if (call.mutation && wasSent) {  // it keeps its slot until its outcome is known
    if (std::exchange(call.givenUp, true)) return true;
    for (const InodeId inode : call.touched) ++givenUp_[inode];
    call.fail(EIO);
    return true;
  }
  call.fail(EIO);
  if (!call.lingers || lingering) return lingering;
  if (lingering_ == kLingeringMax) {
    spdlog::error(
        "a lock may remain held on the MDS until unmount: {} failed requests are already being "
        "retried",
        kLingeringMax);
    return false;
  }
  ++lingering_;
  return lingering = true;
}

}  // namespace trainfs::client
