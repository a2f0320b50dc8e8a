#include "mds/cluster/services/ost_commits.h"

#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"

namespace trainfs::mds {
namespace {

// Only if the leader and the OST fail together can an image of this age go unnoticed.
constexpr kj::Duration kStoreOstCommitsAfter = 60 * kj::SECONDS;
constexpr kj::Duration kOstCommitsPollEvery = 1 * kj::SECONDS;

}  // namespace

OstCommits OstCommitTracker::lastReport(uint32_t ost) const {
  if (const auto found = reports_.find(ost); found != reports_.end()) return found->second;
  const auto view = store_.snapshot();
  const auto stored = view->get(ostCommitsKey(ost));
  return stored ? decodeOstCommits(*stored) : OstCommits{};
}

OstCommitTracker::Loss OstCommitTracker::lossOf(rpc::OstRegistration::Reader registration) const {
  const OstCommits last = lastReport(registration.getIndex());
  const uint64_t resumedAt = registration.getResumedAt();
  if (resumedAt != 0 && last.start == registration.getAcceptedStart() && resumedAt < last.commits)
    return resumedAt <= last.singleCopiesChangedAt ? Loss::kSingleCopies : Loss::kReplicas;
  return registration.getLostRecords() ? Loss::kReplicas : Loss::kNothing;
}

void OstCommitTracker::registered(rpc::OstRegistration::Reader registration) {
  starts_[registration.getIndex()] = registration.getStart();
}

void OstCommitTracker::renewed(uint32_t ost, rpc::OstStats::Reader stats) {
  const OstCommits report{.index = ost,
                          .start = starts_[ost],
                          .commits = stats.getCommits(),
                          .singleCopiesChangedAt = stats.getSingleCopiesChangedAt()};
  if (report.commits == 0 || std::exchange(reports_[ost], report) == report) return;
  unstoredSince_.try_emplace(ost, timer_.now());
  reported_.notify();
}

StoreOstCommitsOp OstCommitTracker::takeDue() {
  StoreOstCommitsOp op;
  std::erase_if(unstoredSince_, [&](const auto& entry) {
    const auto& [ost, since] = entry;
    const bool isDue = !osts_.find(ost)->active || timer_.now() >= since + kStoreOstCommitsAfter;
    if (!isDue || op.osts.size() == kOstCommitsPerCommandMax) return false;
    op.osts.push_back(reports_.at(ost));
    return true;
  });
  return op;
}

kj::Promise<void> OstCommitTracker::run() {
  for (;;) {
    while (unstoredSince_.empty()) co_await reported_.wait();
    co_await timer_.afterDelay(kOstCommitsPollEvery);
    if (osts_.map().featureLevel < kLevelOstCommits) continue;
    if (auto op = takeDue(); !op.osts.empty()) co_await commands_.run(std::move(op));
  }
}

}  // namespace trainfs::mds
