// Finds the job to which a process belongs.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "activity/records.h"

namespace trainfs::client {

// Files of /proc/PID.
struct ProcessFiles {
  std::string environment;  // "environ"
  std::function<std::string(const char* name)> read;
};

// The first of: one of `variables`, SLURM_JOB_ID, the pod's name, the Slurm job or pod in the
// control group, and PROGRAM.UID. Nothing: the process has ended. Pure.
std::optional<activity::JobKey> jobOfProcess(const ProcessFiles& files, uint32_t uid,
                                             const std::vector<std::string>& variables);

// The same for a running thread. It blocks while that thread is inside execve(2) or changes its
// mappings, which may in turn wait for this file system. Never call it from a request.
std::optional<activity::JobKey> lookUpJob(int thread, uint32_t uid,
                                          const std::vector<std::string>& variables);

}  // namespace trainfs::client
