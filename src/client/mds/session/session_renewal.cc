#include "client/mds/session/session_renewal.h"

#include <kj/debug.h>

#include <algorithm>

#include "client/mds/mds_wire.h"
#include "trainfs/base/jitter.h"

namespace trainfs::client {
namespace {

// After this time, plus more on a busy MDS, the callers that woke a session go on without caches.
constexpr kj::Duration kWakeTimeout = 1 * kj::SECONDS;
// An idle session finds a leader that hangs after this many lease durations. The next leader waits
// for it that long: see SessionService.
constexpr int kIdleTermsMin = 24, kIdleTermsMax = 30;

BootClock::duration bootDurationOf(kj::Duration duration) {
  return std::chrono::nanoseconds(duration / kj::NANOSECONDS);
}

}  // namespace

void SessionRenewal::inherit(Recorded<MdsSessionRecord> record) {
  record_ = std::move(record);
  lapse_ =
      lapseAt(BootClock::time_point(std::chrono::nanoseconds(record_->trustedUntilNanoseconds)));
}

void SessionRenewal::start(const MdsSessionRecord& session, kj::Duration term,
                           BootClock::time_point sent) {
  record_ = {options_.records, session};
  term_ = term;
  // Until a renewal brings the MDS's value, the time that this reply took stands for its load.
  const auto took = std::chrono::nanoseconds(BootClock::now() - sent).count() * kj::NANOSECONDS;
  servers_.setSpread(kj::max(servers_.spread(), kj::min(took, term_ / 8)));
}

// The MDS started the lease when it received the request, or later. The client needs the last
// quarter to invalidate the kernel's caches, which are in use until then. Without those, a margin
// for the rates of the clocks is enough.
void SessionRenewal::extend(BootClock::time_point sent) {
  const auto until = sent + bootDurationOf(options_.idles ? term_ * 9 / 10 : term_ * 3 / 4);
  if (record_)
    record_->trustedUntilNanoseconds = std::chrono::nanoseconds(until.time_since_epoch()).count();
  events_.trusted(link_.mdt, until);
  lapse_ = lapseAt(until);
}

// Retries after a failure: the caches must not outlive the lease.
kj::Promise<void> SessionRenewal::lapseAt(BootClock::time_point until) {
  const int64_t left = std::chrono::nanoseconds(until - BootClock::now()).count();
  for (auto delay = std::max<int64_t>(left, 0) * kj::NANOSECONDS;;
       delay = MdsServers::kRetryDelayMin) {
    co_await timer_.afterDelay(delay);
    auto failure = kj::runCatchingExceptions([this] { events_.lapsed(link_.mdt); });
    link_.reportFailure(KJ_UNWRAP_OR(failure, co_return));
  }
}

kj::Promise<void> SessionRenewal::renewUntilRefused(MdsConnection& connection, HeldLeases& leases) {
  for (;;) {
    if (!wantsLease_)
      co_await pause(interval())
          .exclusiveJoin(connection.rpc.onDisconnect().then([]() -> kj::Promise<void> {
            return KJ_EXCEPTION(DISCONNECTED, "the connection was closed");
          }));
    const auto sent = BootClock::now();
    using Renewed = capnp::Response<rpc::Session::RenewResults>;
    auto request = connection.session->renewRequest();
    if (options_.keyring) request.setPolicyVersion(options_.keyring->policyVersion());
    if (!link_.idle) tryBeginIdle(request);
    const bool asksIdle = staysIdle();
    request.setIdle(asksIdle);
    auto renewed =
        co_await timeout_.limit(term_ / 2, request.send())
            .exclusiveJoin(servers_.whenReplaced(connection).then([]() -> kj::Promise<Renewed> {
              return KJ_EXCEPTION(
                  DISCONNECTED,
                  "the server is not responding and another replica is now the leader");
            }));
    servers_.learnPolicy(connection, toString(renewed.getPolicy()));
    if (!renewed.getValid()) co_return;  // resuming will say what became of the session
    allowIdling(renewed.getMayIdle());
    servers_.setSpread(kj::min(renewed.getSpreadMilliseconds() * kj::MILLISECONDS, term_ / 8));
    if (asksIdle) {
      storedIdle_ = renewed.getIdle();
      if (!storedIdle_) wake();
      continue;
    }
    if (link_.idle && renewed.getLostDelegations()) {
      leases.clear();
      events_.delegationsLost(link_.mdt);
    }
    extend(sent);
    endIdle();
  }
}

kj::Duration SessionRenewal::interval() const {
  if (link_.idle) return randomDelay(term_ * kIdleTermsMin, term_ * kIdleTermsMax);
  return options_.idles ? term_ / 2 : term_ / 4;
}

kj::Promise<void> SessionRenewal::pause(kj::Duration duration) {
  auto paf = kj::newPromiseAndFulfiller<void>();
  renewNow_ = kj::mv(paf.fulfiller);
  return timer_.afterDelay(duration).exclusiveJoin(kj::mv(paf.promise));
}

// The lease ends here before the request leaves, because the MDS stops waiting when it arrives.
void SessionRenewal::tryBeginIdle(Request& request) {
  const auto unusedFor = term_ * 2 / 5;
  if (!mayIdle_ || calls_ != 0 || timer_.now() - lastCall_ < unusedFor) return;
  const auto opens = events_.beginIdle(link_.mdt, bootDurationOf(unusedFor));
  if (!opens) return;
  link_.idle = true;
  cancelLapse();
  events_.trusted(link_.mdt, BootClock::time_point());
  encodeOpens(*opens, request.initOpens(opens->size()), options_.grants.get());
}

void SessionRenewal::beginCall() {
  ++calls_;
  wake();
}

void SessionRenewal::endCall() {
  --calls_;
  lastCall_ = timer_.now();
}

void SessionRenewal::wake() {
  if (!staysIdle()) return;
  wantsLease_ = true;
  lapse_ = lapseAt(BootClock::now() + bootDurationOf(kWakeTimeout + servers_.spread() * 2));
  renewNow();
}

void SessionRenewal::endIdle() {
  if (!link_.idle) return;
  link_.idle = wantsLease_ = storedIdle_ = false;
  events_.endIdle(link_.mdt);
  link_.wakeWaiters();
}

// The spread is at most an eighth of the lease duration.
kj::Promise<void> SessionRenewal::pauseWhileIdle() {
  if (!staysIdle() || !storedIdle_) return kj::READY_NOW;
  return pause(randomDelay(servers_.spread() * 2, servers_.spread() * 16));
}

void SessionRenewal::renewNow() {
  if (renewNow_.get() != nullptr) renewNow_->fulfill();
}

void SessionRenewal::awaitReply() {
  if (awaited_++ == 0) silentSince_ = timer_.now();
  if (watchesSilence_ || !servers_.hasReplicas()) return;
  watchesSilence_ = true;
  tasks_.add(watchSilence());
}

void SessionRenewal::noteReply() {
  --awaited_;
  silentSince_ = timer_.now();
}

// A request may have a reason to wait, such as a recall. But a leader replies to a renewal at once.
kj::Promise<void> SessionRenewal::watchSilence() {
  constexpr auto kSilenceMax = 1 * kj::SECONDS;
  while (awaited_ != 0) {
    // Replies take longer when thousands of clients act at once, and renewals would add to that.
    const auto silenceMax = kSilenceMax + servers_.spread();
    if (timer_.now() - silentSince_ >= silenceMax) {
      renewNow();
      silentSince_ = timer_.now();
    }
    co_await timer_.atTime(silentSince_ + silenceMax);
  }
  watchesSilence_ = false;
}

}  // namespace trainfs::client
