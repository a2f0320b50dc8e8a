// What happens to one mount, across restarts of its client. The model judges losses and errors by
// it, and not by what the client says about them.
#pragma once

#include "client_sim/cluster/osts.h"

namespace trainfs::client_sim {

struct MountFacts {
  struct Session {
    SessionId id;
    uint32_t epoch = 0;
    Moment replacedAt = 0;  // when the client last got a new one after an eviction
  };

  // Whether changes that the mount had not sent at that moment, or has made since, may be lost.
  bool mayHaveLost(Moment since) const {
    return troubleAt > since || std::ranges::any_of(sessions, [this](const Session& session) {
             if (session.id.value == 0) return false;
             const auto isValid = cluster.servers.isValid(session.id, session.epoch);
             return !isValid || !*isValid;
           });
  }

  Cluster& cluster;
  int node = 0;
  std::array<Session, kSimulatedMdtsMax> sessions = {};
  Moment troubleAt = 0;  // the last eviction, refused write or change; kNever after a power cut
  Moment crashedAt = 0;
  bool hasRestarted = false;
  // When the mount's last unlink or rename of the inode returned; kNever if it may be in flight.
  std::map<InodeId, Moment> movedAt = {};
  Cuts mdtCuts = {};
  Duration ostsCutUntil{};
  Duration lastArrival{};  // of the requests to OSTs
  bool refusesNextWrite = false;
  bool hasRefusedChange = false;  // in its queue, or behind it
};

}  // namespace trainfs::client_sim
