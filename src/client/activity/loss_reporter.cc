#include "client/activity/loss_reporter.h"

#include <algorithm>
#include <utility>

#include "activity/wire.h"
#include "client/mds/mds_question.h"

namespace trainfs::client {

void LossReporter::report(bool isLast) {
  constexpr std::chrono::seconds kRepeatEvery{10};
  constexpr std::chrono::seconds kRepeatFor{activity::kLossShownSeconds};
  if (changes_ == nullptr) return;
  auto summary = changes_->summary();
  // The summary has a loss only when the search for its path has ended.
  const uint64_t count = std::max<uint64_t>(summary.count, statistics_.lostChanges);
  if (count == 0) return;
  const auto now = Clock::now();
  MutexLock lock(mutex_);
  if (std::exchange(count_, count) != count) lostAt_ = repeatAt_ = now;
  const auto lostAt = lostAt_;
  if (now - lostAt >= kRepeatFor || (!isLast && (inFlight_ != 0 || now < repeatAt_))) return;
  ++inFlight_;
  repeatAt_ = now + kRepeatEvery;
  lock.unlock();
  send({.count = count, .examples = std::move(summary.examples)}, lostAt);
}

void LossReporter::send(const activity::Loss& loss, Clock::time_point lostAt) {
  auto call = makeQuestion<activity::Reply>(
      MdsCallKind::kOther,
      [loss, lostAt](rpc::Session::Client& session) {
        activity::Report report{.loss = loss};
        report.loss.ageSeconds = (Clock::now() - lostAt) / std::chrono::seconds(1);
        auto request = session.reportActivityRequest();
        activity::encode(report, request.getReport());
        return request.send();
      },
      [](const auto& response) { return activity::decodeReply(response.getReply()); },
      [this](const Result<activity::Reply>& /*reply*/) {
        const MutexLock lock(mutex_);
        --inFlight_;
      });
  call->waits = true;  // it takes no slot from a caller, and is not among the statistics
  call->keepsIdle = true;
  mds_.call(std::move(call));
}

}  // namespace trainfs::client
