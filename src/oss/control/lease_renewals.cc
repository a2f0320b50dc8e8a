#include "oss/control/lease_renewals.h"

#include <kj/debug.h>

#include <utility>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/jitter.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {

LeaseRenewals::LeaseRenewals(kj::Timer& timer)
    : timer_(timer), origin_(timer.now() - randomDelay(0 * kj::SECONDS, kInterval)) {}

kj::TimePoint LeaseRenewals::nextDue() const {
  return origin_ + (kInterval * (((timer_.now() - origin_) / kInterval) + 1));
}

kj::Promise<LeaseRenewals::Renewed> LeaseRenewals::renew(Renewal renewal) {
  if (renewal.registration == 0) return renewAlone(kj::mv(renewal));
  if (waiting_.empty()) tasks_.add(kj::evalLast([this] { sendWaiting(); }));
  auto renewed = kj::newPromiseAndFulfiller<Renewed>();
  waiting_.push_back({kj::mv(renewal), kj::mv(renewed.fulfiller)});
  if (waiting_.size() == rpc::RENEWALS_PER_CALL_MAX) sendWaiting();
  return kj::mv(renewed.promise);
}

// A renewal that was cancelled may belong to an earlier connection.
void LeaseRenewals::sendWaiting() {
  std::vector<Waiter> batch;
  for (auto& waiter : std::exchange(waiting_, {}))
    if (waiter.done->isWaiting()) batch.push_back(kj::mv(waiter));
  if (!batch.empty()) tasks_.add(renewTogether(kj::mv(batch)));
}

kj::Promise<LeaseRenewals::Renewed> LeaseRenewals::renewAlone(Renewal renewal) {
  auto request = renewal.lease.renewRequest();
  request.setStats(renewal.stats->getRoot<rpc::OstStats>().asReader());
  request.setPolicyVersion(renewal.policyVersion);
  auto reply = std::make_shared<Reply>(co_await request.send());
  co_return Renewed{reply->getChainVersion(), reply};
}

kj::Promise<void> LeaseRenewals::renewTogether(std::vector<Waiter> batch) {
  try {
    auto request = batch.front().renewal.lease.renewRequest();
    request.setPolicyVersion(batch.front().renewal.policyVersion);
    auto list = request.initBatch(batch.size());
    for (uint32_t i = 0; i < list.size(); ++i) {
      list[i].setIndex(batch[i].renewal.index);
      list[i].setRegistration(batch[i].renewal.registration);
      list[i].setStats(batch[i].renewal.stats->getRoot<rpc::OstStats>().asReader());
    }
    const auto reply = std::make_shared<Reply>(co_await request.send());
    const auto versions = reply->getChainVersions();
    KJ_REQUIRE(versions.size() == batch.size(), "malformed reply from the MDS");
    for (uint32_t i = 0; i < versions.size(); ++i) {
      if (versions[i] != 0)
        batch[i].done->fulfill(Renewed{versions[i], reply});
      else
        batch[i].done->reject(
            KJ_EXCEPTION(DISCONNECTED, "the OST lease has ended; register again"));
    }
  } catch (const kj::Exception& exception) {
    for (auto& waiter : batch) waiter.done->reject(kj::cp(exception));
  }
}

void LeaseRenewals::taskFailed(kj::Exception&& exception) {
  spdlog::error("internal error while renewing leases: {}", words(exception));
}

}  // namespace trainfs::oss
