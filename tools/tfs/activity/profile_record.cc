#include "tfs/activity/profile_record.h"

#include <algorithm>

namespace trainfs::tfs {

void ProfileSpan::add(const ProfileSpan& next) {
  seconds += next.seconds;
  readBytes += next.readBytes;
  writtenBytes += next.writtenBytes;
  metadataOps += next.metadataOps;
  blockedMicroseconds += next.blockedMicroseconds;
}

// A full timeline halves its resolution.
void ProfileRecorder::addSpan(const ProfileSpan& span) {
  auto& spans = profile_.timeline;
  if (!spans.empty() && spans.back().seconds < spanSeconds_) return spans.back().add(span);
  if (spans.size() == kSpansMax) {
    for (size_t i = 0; i < kSpansMax / 2; ++i) {
      spans[i] = spans[2 * i];
      spans[i].add(spans[(2 * i) + 1]);
    }
    spans.resize(kSpansMax / 2);
    spanSeconds_ = 0.9 * span.start / static_cast<double>(spans.size());
  }
  spans.push_back(span);
}

void ProfileRecorder::add(const activity::View& view, double seconds) {
  using namespace activity;
  const bool isSameEpoch = hasView_ && last_.epoch == view.epoch;
  profile_.hasGap |= hasView_ && !isSameEpoch;
  for (const auto& job : last_.jobs)
    if (!isSameEpoch || std::ranges::count(view.jobs, job.row, &JobUse::row) == 0)
      for (const auto& file : job.files) addFile(pastFiles_, file);
  keepSlowest(pastFiles_, 4 * kFilesMax);

  Usage change;
  uint32_t threads = 0;
  for (const auto& job : (hasView_ ? changeBetween(last_, view) : view).jobs) {
    change += job.usage;
    threads += job.threads;
    profile_.mounts = std::max(profile_.mounts, job.mounts);
  }
  profile_.usage += change;
  profile_.threads = std::max(profile_.threads, threads);
  if (hasView_)
    addSpan({lastSeconds_, seconds - lastSeconds_, change[kReadBytes], change[kWriteBytes],
             change[kMetadataOps], change[kBlockedTime]});
  last_ = view;
  lastSeconds_ = seconds;
  hasView_ = true;
}

Profile ProfileRecorder::result() const {
  Profile profile = profile_;
  profile.files = pastFiles_;
  for (const auto& job : last_.jobs)
    for (const auto& file : job.files) activity::addFile(profile.files, file);
  activity::keepSlowest(profile.files, kFilesMax);
  return profile;
}

std::vector<ProfileSpan> writeBursts(const std::vector<ProfileSpan>& timeline) {
  constexpr double kRateMin = 128 << 10;
  std::vector<double> rates;
  for (const auto& span : timeline) rates.push_back(span.perSecond(span.writtenBytes));
  std::ranges::sort(rates);
  const double least = std::max(kRateMin, rates.size() < 4 ? 0 : 4 * rates[rates.size() / 4]);
  std::vector<ProfileSpan> bursts;
  bool isInBurst = false;
  for (const auto& span : timeline) {
    const bool writes = span.perSecond(span.writtenBytes) >= least;
    if (writes && isInBurst) bursts.back().add(span);
    if (writes && !isInBurst) bursts.push_back(span);
    isInBurst = writes;
  }
  return bursts;
}

}  // namespace trainfs::tfs
