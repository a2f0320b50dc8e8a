// How a run spends its time and space, and which node measures which OST. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "admin/cluster/cluster.h"

namespace trainfs::tfs::bench {

// All ranks take each step together. The numbers are sent.
enum class Step : uint8_t {
  kJoin,
  kDisks,
  kLinks,
  kNetwork,
  kWrite,
  kRead,
  kCreate,
  kStat,
  kReadSmall,
  kFinish,
  kEnd,
};
struct StepKind {
  const char* name;
  double share;  // of --duration
};
const StepKind& kindOf(Step step);

// A node measures this many disks at once, each with so many files.
inline constexpr size_t kDisksAtOnce = 4, kDiskFiles = 8;
// Files of 1 MiB, for the link to one server and for all links together.
inline constexpr size_t kLinkFiles = 4, kNetworkFiles = 8;
inline constexpr uint64_t kSmallFileBytes = 4 * kKiB;
inline constexpr uint64_t kRankBytesMin = 16 * kMiB;

struct OstTask {
  uint32_t ost = 0;
  uint64_t bytes = 0;  // the most that the probe of its disk may write
  std::string address = {};
};

// Only the first rank of each node has any.
struct Tasks {
  std::vector<std::vector<OstTask>> diskGroups = {};  // one group after the other
  std::vector<OstTask> links = {};                    // one server after the other
  std::vector<OstTask> network = {};                  // these servers at once
};

// What each rank may use.
struct Allowance {
  uint64_t bytes = 0, smallFiles = 0;
  uint32_t threads = 0;
};

struct FreeSpace {
  uint64_t bytes = UINT64_MAX, inodes = UINT64_MAX;            // as df(1) shows them
  uint64_t quotaBytes = UINT64_MAX, quotaInodes = UINT64_MAX;  // of the user and the group
};

// The OSTs that can take files with this layout, in turns over their servers.
std::vector<const TargetStatus*> usableOsts(const ClusterStatus& status, const Layout& layout);

// Lowers `wanted` to what fits. Throws a Failure if too little does.
Allowance fitAllowance(Allowance wanted, uint32_t ranks, const FreeSpace& space,
                       const std::vector<const TargetStatus*>& osts);

// `nodes` has the node of each rank. Returns the tasks of each rank.
std::vector<Tasks> assignTasks(const std::vector<std::string>& nodes,
                               const std::vector<const TargetStatus*>& osts, uint64_t rankBytes,
                               double durationSeconds);

}  // namespace trainfs::tfs::bench
