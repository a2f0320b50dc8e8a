// A model of the OSTs, each with one copy of its objects. They register with the real MDTs, which
// fence sessions, glimpse, truncate and destroy there.
#pragma once

#include <map>
#include <set>

#include "client_sim/cluster/servers.h"

namespace trainfs::client_sim {

class Ost {
 public:
  struct Object {
    std::string bytes;
    Duration modifiedAt{};
  };
  enum class Admission { kServed, kDown, kFenced };

  Ost(Servers& servers, uint32_t index);

  Admission admit(SessionId session, uint32_t epoch);
  bool isRegistered(uint16_t mdt) const { return leases_.at(mdt).until > now(); }
  // The OSS restarts, and loses no data.
  void stopFor(Duration downTime);

  std::map<ObjectId, Object> objects;

 private:
  class Control;
  class Registration;
  struct Lease {
    Link* link = nullptr;
    Duration until{};
    std::set<SessionId> checked;
  };

  Servers& servers_;
  const uint32_t index_;
  Host host_;
  std::array<Lease, kSimulatedMdtsMax> leases_;
};

struct Cluster {
  Cluster(uint16_t mdts, size_t replicas) : servers(mdts, replicas) {}

  Servers servers;
  std::array<Ost, 2> osts{Ost(servers, 0), Ost(servers, 1)};
};

}  // namespace trainfs::client_sim
