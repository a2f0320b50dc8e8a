// What the MDS tells about the cluster, and whether OSTs can be reached. Each call takes a bounded
// time.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "auth/policy.h"
#include "protocol/sections.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/cluster_config.h"
#include "trainfs/protocol/connection_stats.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::tfs {

inline constexpr std::chrono::seconds kPatience{5};  // for all of a file system's MDSs together
inline constexpr size_t kProbesAtOnce = 256;

// See ScrubStatus and ResyncProgress in oss.capnp.
struct ScrubReport {
  bool running = false;
  int64_t startedSeconds = 0, finishedSeconds = 0;
  uint64_t objectsDone = 0, objectsTotal = 0, bytesDone = 0, repaired = 0, corrupt = 0;
  std::vector<ObjectId> corruptObjects;
};
struct ResyncStatus {
  uint64_t objectsDone = 0, objectsTotal = 0, objectsStuck = 0, bytesSent = 0;
  uint32_t seconds = 0;
  ChainId chain = {};
};

struct TargetStatus {
  uint32_t index = 0;
  std::string uuid, address;
  std::string node, rack;  // of OSTs
  bool active = false;
  uint64_t totalBytes = 0, freeBytes = 0, availableBytes = 0;
  uint64_t files = 0, freeFiles = 0;
  ConnectionStats connections;  // of its server
  std::vector<HostPort> replicas;    // of MDTs
  uint32_t downSeconds = 0;          // of OSTs
  ScrubReport scrub;                 // likewise
  std::vector<std::string> furtherAddresses = {};  // likewise
  std::string diskFault = {};                      // likewise; if it is active, it can be read
  uint64_t trashBytes = 0;                         // likewise; the figures count it as free

  bool isWritable() const { return active && diskFault.empty(); }
  const std::string& nodeName() const { return node.empty() ? address : node; }
};

// True if the server has refused a connection in the last minute.
inline bool isRefusing(const ConnectionStats& connections) {
  return connections.refused > 0 && connections.refusedAgoSeconds < 60;
}

// See mds.capnp for these two.
struct SessionStatus {
  uint64_t id = 0;
  std::string clientName;
  bool connected = false, ending = false;
  uint32_t silentSeconds = 0, openFiles = 0, delegations = 0;
  std::string key;  // its name; empty: the client has none
  bool idle = false;
};
struct RefusedTarget {
  std::string target, host, reason;
  std::string describe() const {
    return "the MDS refused a registration from " + host + ": " + reason;
  }
};

// See TrashStatus in mds.capnp.
struct TrashSummary {
  uint64_t entries = 0, dataBytes = 0, metadataBytes = 0;
  uint64_t oldestSeconds = 0, purgedEarlySeconds = 0, nowSeconds = 0;
};

struct DataPort {
  uint32_t ost = 0;
  std::string host;
  uint16_t port = 0;
  std::vector<std::string> furtherHosts = {};
};

struct ClusterStatus {
  std::string error;   // not empty: nobody answered, and why
  std::string server;  // HOST:PORT that answered
  std::string fsname;
  std::vector<TargetStatus> mdts, osts;
  std::vector<DataPort> dataPorts;
  ClusterConfig config;
  FeatureLevel featureLevel = 0;
  std::vector<SessionStatus> sessions;
  std::vector<RefusedTarget> refused;
  std::vector<ChainRow> chains;  // by ascending ID
  std::vector<ResyncStatus> resyncs;
  std::string rebuildHeldBack;  // why a rebuild that is due does not start
  auth::Mode authMode = auth::Mode::kOff;
  bool listensBeyondLoopback = false;  // some server does
  size_t sessionCount = 0;             // also if `sessions` was not requested
  TrashSummary trash = {};
};

// Goes through the mount if tfs has no key and the mount has one. The lists of other sections may be
// empty.
ClusterStatus askCluster(const Mount& mount, StatusSections sections = kStatusTargets);

// The same, always through `mount.relayPoint`.
ClusterStatus askThroughMount(const Mount& mount, StatusSections sections,
                              std::chrono::seconds timeout = kPatience);

// Each MDT by itself: MDT0 as it is mounted, and the others with their own servers.
struct MdtList {
  std::string error;  // why MDT0 has not named them; the list is then empty
  std::vector<Mount> mdts;
};
MdtList askMdts(const Mount& mount);
std::vector<Mount> mdtsOf(const Mount& mount, const ClusterStatus& status);

// One answer for each: empty if it accepts connections, else why not.
std::vector<std::string> probe(const std::vector<DataPort>& ports);
// For each OST with a port that is unreachable at all its addresses: the first such port, and the
// reason.
std::map<uint32_t, std::string> probeOsts(const std::vector<DataPort>& all);

// Waits until the session has ended, for as long as the leader responds.
Failure evictSession(const Mount& mdt, uint64_t session);

}  // namespace trainfs::tfs
