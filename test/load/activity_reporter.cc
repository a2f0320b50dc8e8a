#include "load/activity_reporter.h"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <string>
#include <utility>

#include "process/host_counters.h"
#include "trainfs/base/jitter.h"

namespace trainfs::load {

void ActivityReporter::start() {
  isOn_ = simulation_.settings.reportsActivity;
  if (isOn_) running_ = simulation_.owned(run());
}

// ---- counting ----

// Returns the microseconds that the call took.
uint64_t ActivityReporter::countCall(activity::Counter calls, activity::Counter time,
                                     Clock::time_point start) {
  const uint64_t took = (Clock::now() - start) / std::chrono::microseconds(1);
  ++usage_[calls];
  usage_[time] += took;
  usage_[activity::kBlockedTime] += took;
  usage_.addLatency(took);
  if (!std::exchange(hasCounted_, true)) counted_.notify();
  return took;
}

void ActivityReporter::countMetadata(Clock::time_point start) {
  if (isOn_) countCall(activity::kMetadataOps, activity::kMetadataTime, start);
}

void ActivityReporter::countData(const FileInfo& file, bool isWrite, uint64_t bytes,
                                 Clock::time_point start) {
  if (!isOn_) return;
  const uint64_t took = isWrite ? countCall(activity::kWrites, activity::kWriteTime, start)
                                : countCall(activity::kReads, activity::kReadTime, start);
  usage_[isWrite ? activity::kWriteBytes : activity::kReadBytes] += bytes;
  usage_.addSize(isWrite ? activity::kFirstWriteSize : activity::kFirstReadSize, bytes);
  if (files_.size() == activity::kFilesPerJobMax) return;
  activity::addFile(files_, {.inode = file.inode,
                             .readBytes = isWrite ? 0 : bytes,
                             .writtenBytes = isWrite ? bytes : 0,
                             .requests = 1,
                             .microseconds = took,
                             .sizeBytes = std::max(file.sizeBytes, bytes),
                             .stripes = 1,
                             .threads = 1});
}

void ActivityReporter::countOstRequest(uint32_t ost, bool isWrite, uint64_t bytes,
                                       Clock::time_point start) {
  if (isOn_) osts_.addRequest(ost, isWrite, bytes, {.wire = Clock::now() - start});
}

// ---- reporting ----

// The random phase spreads the reports of clients that start together.
kj::Promise<void> ActivityReporter::run() {
  while (isOn_) {
    while (!hasCounted_) co_await counted_.wait();
    co_await simulation_.nodeTimer.afterDelay(randomDelay(0 * kj::SECONDS, interval_));
    while (hasCounted_ && isOn_) {
      co_await flush();
      co_await simulation_.nodeTimer.afterDelay(interval_);
    }
  }
}

activity::Report ActivityReporter::takeReport() {
  static const std::string kFacts = readHostCounters();
  activity::Report report{.number = ++lastNumber_, .usage = std::exchange(usage_, {})};
  report.jobs.push_back({.key = {.name = "loadgen"},
                         .usage = report.usage,
                         .files = std::exchange(files_, {}),
                         .threads = 1});
  for (const auto& [index, usage] : osts_.take())
    if (report.osts.size() < activity::kOstsPerReportMax) report.osts.push_back({index, usage});
  report.facts = kFacts;
  return report;
}

kj::Promise<void> ActivityReporter::flush() {
  if (!std::exchange(hasCounted_, false) || !isOn_) co_return;
  auto reply = co_await session_.reportActivity(takeReport());
  if (reply.errnoOrZero() == EOPNOTSUPP) {  // an older MDS
    isOn_ = false;
    co_return;
  }
  const uint32_t intervalMs = valueOrFail(std::move(reply), "activity report").intervalMilliseconds;
  interval_ = std::max(intervalMs, 1000U) * kj::MILLISECONDS;
  ++simulation_.results.activityReports;
}

}  // namespace trainfs::load
