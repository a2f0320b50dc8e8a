// The directory of one run, DIR/.tfs-bench-UID/run-ID. It has a file `rank-N` for each rank, which
// the rank locks while it lives, and a directory `data-N` for the rank's work. Belongs to the main
// thread. Methods throw a Failure.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "tfs/bench/launch.h"
#include "tfs/bench/supervision.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::tfs::bench {

// Threads that are abandoned keep it open.
using SharedDescriptor = std::shared_ptr<const Descriptor>;

// A path for calls that take no descriptor.
std::string pathOf(const Descriptor& file);
// The clean-up removes only such names from a rank's data directory.
std::string dataFileName(uint64_t number);

class RunDirectory {
 public:
  // `hasLocks`: locks on this mount are cluster-wide.
  RunDirectory(const std::string& path, Launch launch, bool hasLocks);

  // For rank 0. False: a run with this name is in progress.
  bool create();
  // For the other ranks. False: rank 0 is not running, or not yet.
  bool findLeader();
  // After findLeader(). False: another process has this rank.
  bool join();

  const Descriptor& ownFile() const { return own_; }
  const Descriptor& leaderFile() const { return launch_.rank == 0 ? own_ : leader_; }
  std::string pathOfRank(uint32_t rank) const;
  const SharedDescriptor& data() const { return data_; }
  // True also if that is unknown.
  bool isAlive(uint32_t rank) const;
  // For the other ranks: rank 0 lives, and has not removed the run.
  bool isInUse() const;

  // Removes what this user's dead runs have left, as far as it gets in that time.
  void removeLeftovers(Instant deadline) const;
  // Rank 0 removes the run. Another rank removes it only if rank 0 is dead. Returns what has
  // stayed, for a warning, or an empty string.
  std::string cleanUp();

 private:
  bool createOwnFiles();
  void removeIfDead(const std::string& name, Instant deadline) const;

  const Launch launch_;
  const bool hasLocks_;
  const std::string baseName_, basePath_;
  Descriptor top_, base_, run_, own_, leader_;
  SharedDescriptor data_;
};

}  // namespace trainfs::tfs::bench
