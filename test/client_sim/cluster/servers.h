// The real metadata servers of test/sim, and a view of what they have stored.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client_sim/base/scheduler.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::sim {
class Mds;
class World;
}  // namespace trainfs::sim

namespace trainfs::client_sim {

class Link;

inline constexpr size_t kSimulatedMdtsMax = 2;
inline constexpr Duration kClientTerm = 2s, kOstTerm = 6s;
// For each MDT, when the network reaches it again.
using Cuts = std::array<Duration, kSimulatedMdtsMax>;

class Servers final : private Stepped {
 public:
  Servers(uint16_t mdts, size_t replicas);

  uint16_t mdts() const;
  bool areJoined();  // MDT0 knows the others
  std::vector<std::string> hostsOfMdt0() const;
  // The caller has end 0. Null: that server is down, or there is no leader.
  Link* connect(Host& from, const std::string& host, const Cuts& cuts);
  Link* connectToLeader(Host& from, uint16_t mdt);

  void killLeader(uint16_t mdt, Duration downTime);
  void evict(SessionId session);
  // As if a client outside the schedule had announced a lost write of the file.
  void guard(InodeId file);
  bool refusesRenameOf(InodeId file, const std::string& clientName);

  // These fail with EAGAIN while the MDT has no leader, and entry() during a transaction.
  Result<bool> isValid(SessionId session, uint32_t epoch);
  Result<Attributes> attributes(InodeId inode);
  Result<InodeId> entry(InodeId directory, const std::string& name);  // may be kNoInode
  bool isRemoved(InodeId inode);                                      // true if that is unknown

 private:
  sim::Mds* leader(uint16_t mdt);
  Link* connect(Host& from, sim::Mds& server, const Duration& cutUntil);
  Duration nextEvent() override;
  void beforeStep() override;
  void afterStep() override;

  Host host_;
  sim::World* world_;
};

}  // namespace trainfs::client_sim
