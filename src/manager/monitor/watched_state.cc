#include "manager/monitor/watched_state.h"

#include <cmath>

namespace trainfs::manager {

void WatchedState::setHealth(HealthSnapshot health) {
  auto shared = std::make_shared<const HealthSnapshot>(std::move(health));
  const std::lock_guard lock(mutex_);
  view_.health = std::move(shared);
}

void WatchedState::setLoad(LoadSnapshot load, std::chrono::steady_clock::time_point now) {
  using namespace activity;
  const tfs::TopTable& table = load.jobs;
  const Usage& all = table.all.recent;
  const auto rate = [&](Counter bytes) {
    return table.seconds > 0 ? table.perSecond(all[bytes]) : NAN;
  };
  const auto mean = [&](Counter time, Counter count) {
    return all[count] != 0 ? ratio(all[time], all[count]) : NAN;
  };
  const LoadPoint point{now,
                        rate(kReadBytes),
                        rate(kWriteBytes),
                        mean(kReadTime, kReads),
                        mean(kWriteTime, kWrites),
                        mean(kMetadataTime, kMetadataOps)};
  if (load.jobs.rows.size() > kJobsMax) load.jobs.rows.resize(kJobsMax);
  auto shared = std::make_shared<const LoadSnapshot>(std::move(load));
  const std::lock_guard lock(mutex_);
  view_.load = std::move(shared);
  view_.history.push_back(point);
  while (now - view_.history.front().at > kHistory) view_.history.pop_front();
}

WatchedState::View WatchedState::view() const {
  const std::lock_guard lock(mutex_);
  return view_;
}

}  // namespace trainfs::manager
