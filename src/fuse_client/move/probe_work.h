// The jobs of MoveJobs with which `tfs bench` measures an OST and the link to it, and empties the
// caches of its own files. They block, and run on the thread of a job.
#pragma once

#include <chrono>

#include "client/move/mover.h"
#include "fuse_client/move/move_jobs.h"

namespace trainfs::client {

struct Probe {
  MoveJobKind kind;
  InodeId inode;
  std::chrono::milliseconds duration;
};
JobOutcome runProbe(Client& client, const Probe& probe, const MovePace& pace);

}  // namespace trainfs::client
