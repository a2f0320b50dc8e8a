// What tfs asks the replicas of an MDT about themselves. Each question takes a bounded time; a
// change as long as it takes.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"

namespace trainfs::tfs {

struct ReplicaState {
  uint64_t id = 0;
  std::string address;
  std::string role;           // leader, voter, standby, spare
  uint64_t appliedIndex = 0;  // of the log
  std::string error;          // not empty: it does not answer, and why
  HostPort reachedAt;         // where it answered
};

struct ReplicasAnswer {
  std::string error;  // not empty: nobody answered, and why
  uint32_t mdt = 0;   // index
  std::string uuid;   // of the file system; empty if the server does not report it
  uint64_t generation = 0;
  std::vector<ReplicaState> replicas;
};
// Waits for an election if a majority of the replicas are up.
ReplicasAnswer askReplicas(const Mount& mount);

Failure addReplica(const Mount& mount, const std::string& address);
Failure removeReplica(const Mount& mount, uint64_t id);
Failure handOver(const Mount& mount, uint64_t id);  // 0: to any

// Gets what is found as it comes, and how many records or objects were looked at since.
using Findings = std::function<void(const std::vector<std::string>& problems, uint64_t seen)>;
// Has a replica check its copy of the metadata. Returns nothing, or why it did not end.
std::string checkCopy(const Mount& mount, const ReplicaState& replica, const Findings& tell);
// The same by the one that leads, which has all copies put right what it can.
std::string mendCopies(const Mount& mount, const Findings& tell);
// Of the objects of all files.
std::string checkObjects(const Mount& mount, const Findings& tell);
// Has those removed that are no file's.
std::string mendObjects(const Mount& mount, const Findings& tell);
// Of names and inodes that this MDT and another one have.
std::string checkNames(const Mount& mount, const Findings& tell);
// The same, and has it put right.
std::string mendNames(const Mount& mount, const Findings& tell);
// Of an MDT that was recovered from a checkpoint; see Mds.compareObjects.
std::string compareObjects(const Mount& mount, bool discard, const Findings& tell);

}  // namespace trainfs::tfs
