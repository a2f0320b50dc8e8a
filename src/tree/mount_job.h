// Starts and watches the jobs that a mount runs for an open file (protocol/move_control.h).
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "protocol/move_control.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {

struct JobState {
  bool finished = false;
  int error = 0;
  std::string message = {};
  uint64_t bytes = 0, checksum = 0;
};

// The result is finished only if the start has failed. EAGAIN: the mount is busy, so try later.
JobState startJob(const Descriptor& file, const client::MoveJobRequest& request);
JobState jobState(const Descriptor& file);
void cancelJob(const Descriptor& file);

// Starts the job, again if the mount is busy, and waits for its end. `watch` sees each state.
JobState runMountJob(const Descriptor& file, const client::MoveJobRequest& request,
                     const std::function<void(const JobState&)>& watch = nullptr);

// How long to sleep before the next look at a job that has run for `age`.
std::chrono::nanoseconds pollInterval(std::chrono::nanoseconds age);

// The value of --bandwidth-limit in bytes per second: MiB/s, or with a unit. 0 means no limit.
std::optional<uint64_t> parseBandwidth(std::string text);
std::string bandwidthError(const std::string& text);
// The rate group of this process's jobs.
uint64_t ownRateGroup();

}  // namespace trainfs::tfs
