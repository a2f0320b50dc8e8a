// What `tfs profile` has seen of a job, built from successive views. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "activity/records.h"

namespace trainfs::tfs {

// A span of the timeline. Times are seconds since the profile began.
struct ProfileSpan {
  double start = 0, seconds = 0;
  uint64_t readBytes = 0, writtenBytes = 0, metadataOps = 0, blockedMicroseconds = 0;

  void add(const ProfileSpan& next);
  double perSecond(uint64_t count) const {
    return seconds > 0 ? static_cast<double>(count) / seconds : 0;
  }
};

struct Profile {
  std::string fsname, title;
  double seconds = 0;  // that `usage` covers
  activity::Usage usage = {};
  uint32_t threads = 0, mounts = 0;  // the most at one time
  std::vector<ProfileSpan> timeline = {};
  std::vector<activity::FileUse> files = {};  // the slowest first, with the path to show
  bool hasGap = false;                        // the leader of MDT0 has changed
  // Only of a command.
  std::optional<int> exitStatus = {};
  std::optional<uint64_t> systemCallReadBytes = {};  // on this node, from all kinds of files
};

class ProfileRecorder {
 public:
  static constexpr size_t kSpansMax = 1200, kFilesMax = 20;

  // The first view may contain earlier work, which counts but is not on the timeline.
  void add(const activity::View& view, double seconds);
  Profile result() const;

 private:
  void addSpan(const ProfileSpan& span);

  Profile profile_;
  activity::View last_;
  bool hasView_ = false;
  double lastSeconds_ = 0, spanSeconds_ = 0;
  std::vector<activity::FileUse> pastFiles_;  // of rows that have gone
};

// Periods in which the job wrote much more than usual, such as checkpoints.
std::vector<ProfileSpan> writeBursts(const std::vector<ProfileSpan>& timeline);

}  // namespace trainfs::tfs
