// What trainfs-manager reports to MDT0 and MDT0 reports to tfs, as plain values. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace trainfs {

// Longer lists and texts are truncated when they are decoded.
inline constexpr size_t kActivitiesMax = 1024, kProblemsMax = 8, kStatusTextBytesMax = 512;

inline constexpr const char* kDrainPolicy = "drain";
inline constexpr const char* kTieringPolicy = "tiering";
inline constexpr const char* kParityPolicy = "parity";

// One thing that a policy works on. The counts of moves begin when the manager becomes active.
// A drain has one activity per OST, whose subject is the index in decimal. Its state is "scanning"
// (the counts are not known yet), "moving", "stuck" (the manager retries) or "done" (no file has a
// single-copy stripe there).
struct Activity {
  std::string policy = {}, subject = {}, state = {};
  uint64_t filesLeft = 0, bytesLeft = 0;
  uint64_t filesMoved = 0, bytesMoved = 0;
  uint64_t filesStuck = 0;                 // of those that are left
  std::vector<std::string> problems = {};  // why, for the user
  friend bool operator==(const Activity&, const Activity&) = default;
};

// See RebalanceJob in manager.capnp.
struct RebalanceJob {
  enum class State : uint8_t { kRunning = 0, kDone = 1, kIncomplete = 2, kCancelled = 3 };
  uint64_t id = 0;
  State state = State::kDone;
  std::string pool = {};
  uint8_t thresholdPercent = 0;
  bool automatic = false;
  int64_t startedSeconds = 0, endedSeconds = 0;
  uint64_t bytesLeft = 0, bytesMoved = 0, filesMoved = 0, membersMoved = 0;
  std::string message = {};

  bool isRunning() const { return id != 0 && state == State::kRunning; }
  friend bool operator==(const RebalanceJob&, const RebalanceJob&) = default;
};

struct ManagerStatus {
  std::string active = {};  // its name; empty: no manager is active
  std::vector<std::string> standbys = {};
  std::vector<Activity> activities = {};
  RebalanceJob rebalance = {};
  bool electing = false;  // no manager is active, but one may be within seconds

  // Null if the active manager has not reported it yet.
  const Activity* find(const std::string& policy, const std::string& subject) const {
    for (const auto& activity : activities)
      if (activity.policy == policy && activity.subject == subject) return &activity;
    return nullptr;
  }
};

}  // namespace trainfs
