#include "mds/server/activity/activity_table.h"

#include <algorithm>
#include <utility>

namespace trainfs::mds {
namespace {

constexpr uint64_t kActiveMountMs = 60'000;

uint32_t sumOfThreads(const std::unordered_map<uint64_t, uint32_t>& threads) {
  uint32_t sum = 0;
  for (const auto& [session, count] : threads) sum += count;
  return sum;
}

}  // namespace

void ActivityTable::add(const Sender& sender, const activity::Report& report, uint64_t nowMs) {
  advance(nowMs);
  const auto [entry, isNew] = mounts_.try_emplace(sender.session);
  Mount& mount = entry->second;
  if (!isNew && mount.lastNumber == report.number) return;
  mount.lastNumber = report.number;
  mount.lastMs = nowMs;
  mount.use.session = sender.session;
  mount.use.name = sender.name;
  mount.use.node = sender.node;
  mount.use.usage += report.usage;
  if (!report.facts.empty()) mount.use.facts = report.facts;
  total_ += report.usage;
  for (const auto& job : report.jobs) addJob(sender, job, nowMs);
  for (const auto& ost : report.osts) osts_[ost.index] += ost.usage;
}

void ActivityTable::addJob(const Sender& sender, const activity::JobUse& use, uint64_t nowMs) {
  const std::pair key{use.key, sender.keyId};
  if (jobs_.size() >= kJobsMax && !jobs_.contains(key)) dropOldestJobs();
  Job& job = jobs_[key];
  if (job.row == 0) {
    job.row = ++lastRow_;
    job.firstMs = nowMs;
  }
  job.lastMs = nowMs;
  job.usage += use.usage;
  job.threads[sender.session] = std::max(job.threads[sender.session], use.threads);
  for (const auto& file : use.files) {
    activity::addFile(job.files, file);
    addToWindow(sender.session, use.key.name, file);
  }
  if (job.files.size() > kFilesPerJobMax) activity::keepSlowest(job.files, kFilesPerJobMax);
}

// When the window is full, its quieter half makes room. A busy file is then still counted.
void ActivityTable::addToWindow(uint64_t session, const std::string& job,
                                const activity::FileUse& use) {
  if (use.bytes() == 0) return;
  if (window_.size() >= kWindowFilesMax && !window_.contains(use.inode)) {
    std::vector<std::pair<uint64_t, InodeId>> sizes;
    for (const auto& [inode, file] : window_) sizes.emplace_back(file.use.bytes(), inode);
    const auto middle = sizes.begin() + (kWindowFilesMax / 2);
    std::ranges::nth_element(sizes, middle);
    for (auto each = sizes.begin(); each != middle; ++each) window_.erase(each->second);
  }
  File& file = window_[use.inode];
  file.use.inode = use.inode;
  file.use.add(use);
  file.threads[session] = std::max(file.threads[session], use.threads);
  if (use.bytes() <= file.jobBytes) return;
  file.jobBytes = use.bytes();
  file.use.job = job;
}

void ActivityTable::dropOldestJobs() {
  std::vector<decltype(jobs_)::iterator> all;
  for (auto each = jobs_.begin(); each != jobs_.end(); ++each) all.push_back(each);
  const auto end = all.begin() + (kJobsMax / 8);
  std::ranges::nth_element(all, end, {}, [](const auto& each) { return each->second.lastMs; });
  for (auto each = all.begin(); each != end; ++each) jobs_.erase(*each);
}

// A window is two intervals long, so each mount has two reports in it.
void ActivityTable::advance(uint64_t nowMs) {
  const uint64_t windowMs = 2 * uint64_t{intervalMs_};
  if (nowMs < windowStartMs_ + windowMs) return;
  closeWindow(nowMs);
  if (nowMs >= windowStartMs_ + (2 * windowMs)) closeWindow(nowMs);
  windowStartMs_ = nowMs - ((nowMs - windowStartMs_) % windowMs);
  std::erase_if(mounts_, [this](const auto& mount) { return !isLive_(mount.first); });
  const size_t active = std::ranges::count_if(
      mounts_, [nowMs](const auto& mount) { return nowMs - mount.second.lastMs < kActiveMountMs; });
  intervalMs_ =
      1000 * std::max<size_t>(1, (active + kReportsPerSecondMax - 1) / kReportsPerSecondMax);
}

void ActivityTable::closeWindow(uint64_t nowMs) {
  lastWindow_.clear();
  for (auto& [inode, file] : std::exchange(window_, {})) {
    file.use.mounts = file.threads.size();
    file.use.threads = sumOfThreads(file.threads);
    lastWindow_.push_back(std::move(file.use));
  }
  std::ranges::sort(lastWindow_, std::greater{}, &activity::FileUse::bytes);
  if (lastWindow_.size() > kViewFilesMax) lastWindow_.resize(kViewFilesMax);
  lastWindowMs_ = 2 * intervalMs_;
  std::erase_if(jobs_,
                [nowMs](const auto& job) { return nowMs - job.second.lastMs > kJobLifetimeMs; });
  for (auto& [key, job] : jobs_) job.threadsBefore = std::exchange(job.threads, {});
}

void ActivityTable::listJobs(const activity::Query& query, std::optional<uint64_t> keyId,
                             activity::View& view) const {
  const bool withFiles =
      (query.parts & activity::Query::kJobFiles) != 0 && (!query.job.empty() || query.profile != 0);
  for (const auto& [id, job] : jobs_) {
    const auto& [key, reportedBy] = id;
    if ((keyId && reportedBy != *keyId) || (query.uid && key.uid != *query.uid) ||
        (!query.job.empty() && key.name != query.job) ||
        (query.profile != 0 && key.profile != query.profile))
      continue;
    const auto& threads =
        job.threads.size() > job.threadsBefore.size() ? job.threads : job.threadsBefore;
    // The number of a profile grants access to it, so a view never reveals one.
    view.jobs.push_back({.key = {key.name, key.uid, query.profile},
                         .usage = job.usage,
                         .files = withFiles ? job.files : std::vector<activity::FileUse>(),
                         .threads = sumOfThreads(threads),
                         .mounts = static_cast<uint32_t>(threads.size()),
                         .row = job.row,
                         .ageMilliseconds = view.uptimeMilliseconds - job.firstMs,
                         .idleMilliseconds = view.uptimeMilliseconds - job.lastMs});
  }
}

activity::View ActivityTable::view(const activity::Query& query, std::optional<uint64_t> keyId,
                                   uint64_t nowMs) {
  using Part = activity::Query::Part;
  advance(nowMs);
  activity::View view{.epoch = epoch_,
                      .uptimeMilliseconds = nowMs,
                      .intervalMilliseconds = intervalMs_,
                      .complete = !keyId && !query.uid};
  const auto wants = [&query](Part part) { return (query.parts & part) != 0; };
  if (wants(Part::kJobs)) listJobs(query, keyId, view);
  if (!view.complete) return view;
  view.total = total_;
  if (wants(Part::kMounts)) {
    for (const auto& [session, mount] : mounts_) {
      auto& use = view.mounts.emplace_back(mount.use);
      use.idleMilliseconds = nowMs - mount.lastMs;
      if (!wants(Part::kFacts)) use.facts.clear();
    }
  }
  if (wants(Part::kOsts))
    for (const auto& [index, usage] : osts_) view.osts.push_back({index, usage});
  if (wants(Part::kFiles)) {
    view.files = lastWindow_;
    view.fileWindowMilliseconds = lastWindowMs_;
  }
  return view;
}

}  // namespace trainfs::mds
