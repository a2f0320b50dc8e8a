#include "client/mds/session/session_renewal.h"

#include <kj/debug.h>

#include <algorithm>

#include "client/mds/mds_wire.h"

namespace trainfs::client {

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
// quarter to invalidate the kernel's caches, which are in use until then.
void SessionRenewal::extend(BootClock::time_point sent) {
  const auto until = sent + std::chrono::nanoseconds(term_ * 3 / 4 / kj::NANOSECONDS);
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

kj::Promise<void> SessionRenewal::renewUntilRefused(MdsConnection& connection) {
  for (;;) {
    auto paf = kj::newPromiseAndFulfiller<void>();
    renewNow_ = kj::mv(paf.fulfiller);
    co_await timer_.afterDelay(term_ / 4)
        .exclusiveJoin(kj::mv(paf.promise))
        .exclusiveJoin(connection.rpc.onDisconnect().then([]() -> kj::Promise<void> {
          return KJ_EXCEPTION(DISCONNECTED, "the connection was closed");
        }));
    const auto sent = BootClock::now();
    using Renewed = capnp::Response<rpc::Session::RenewResults>;
    auto request = connection.session->renewRequest();
    if (options_.keyring) request.setPolicyVersion(options_.keyring->policyVersion());
    auto renewed =
        co_await timer_.timeoutAfter(term_ / 2, request.send())
            .exclusiveJoin(servers_.whenReplaced(connection).then([]() -> kj::Promise<Renewed> {
              return KJ_EXCEPTION(
                  DISCONNECTED,
                  "the server is not responding and another replica is now the leader");
            }));
    servers_.learnPolicy(connection, toString(renewed.getPolicy()));
    if (!renewed.getValid()) co_return;  // resuming will say what became of the session
    extend(sent);
    servers_.setSpread(kj::min(renewed.getSpreadMilliseconds() * kj::MILLISECONDS, term_ / 8));
  }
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
