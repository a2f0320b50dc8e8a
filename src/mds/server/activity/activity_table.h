// Adds up what the mounts report about their I/O, by job, mount, OST and file. It is only in the
// memory of MDT0's leader. No clock and no I/O: times are milliseconds since the table was made.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>

#include "activity/records.h"

namespace trainfs::mds {

class ActivityTable {
 public:
  static constexpr size_t kJobsMax = 8192, kFilesPerJobMax = 32;
  static constexpr size_t kWindowFilesMax = 8192, kViewFilesMax = 256;
  static constexpr uint64_t kJobLifetimeMs = 600'000;  // after its last report
  static constexpr uint32_t kReportsPerSecondMax = 500;

  struct Sender {
    uint64_t session = 0, keyId = 0;
    std::string name, node;
  };
  using IsLive = std::function<bool(uint64_t session)>;

  ActivityTable(uint64_t epoch, IsLive isLive) : epoch_(epoch), isLive_(std::move(isLive)) {}

  // Ignores a report that was resent.
  void add(const Sender& sender, const activity::Report& report, uint64_t nowMs);
  // With `keyId`, only the jobs of mounts that have that key. Paths are left empty.
  activity::View view(const activity::Query& query, std::optional<uint64_t> keyId, uint64_t nowMs);

  // It grows with the number of mounts that have reported lately.
  uint32_t intervalMs() const { return intervalMs_; }

 private:
  using Threads = std::unordered_map<uint64_t, uint32_t>;  // by session
  struct Job {
    uint64_t row = 0, firstMs = 0, lastMs = 0;
    activity::Usage usage;
    std::vector<activity::FileUse> files;
    Threads threads, threadsBefore;  // in this window and in the last
  };
  struct Mount {
    activity::MountUse use;
    uint64_t lastNumber = 0, lastMs = 0;
  };
  struct File {
    activity::FileUse use;
    uint64_t jobBytes = 0;  // of use.job in its largest report
    Threads threads;
  };

  void advance(uint64_t nowMs);
  void closeWindow(uint64_t nowMs);
  void addJob(const Sender& sender, const activity::JobUse& use, uint64_t nowMs);
  void addToWindow(uint64_t session, const std::string& job, const activity::FileUse& use);
  void dropOldestJobs();
  void listJobs(const activity::Query& query, std::optional<uint64_t> keyId,
                activity::View& view) const;

  const uint64_t epoch_;
  const IsLive isLive_;
  uint32_t intervalMs_ = 1000;
  uint64_t lastRow_ = 0, windowStartMs_ = 0;
  activity::Usage total_;
  std::map<std::pair<activity::JobKey, uint64_t>, Job> jobs_;  // the number is the key's ID
  std::map<uint64_t, Mount> mounts_;                           // by session
  std::map<uint32_t, activity::Usage> osts_;
  std::unordered_map<InodeId, File> window_;
  std::vector<activity::FileUse> lastWindow_;
  uint32_t lastWindowMs_ = 0;
};

}  // namespace trainfs::mds
