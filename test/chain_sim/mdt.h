// MDT0: the real Supervisor and state table behind registrations and leases. Its messages are
// delayed, reordered and lost, and only the rows survive a failover.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "chain_sim/cluster.h"
#include "mds/cluster/chains/supervisor.h"

namespace trainfs::chain_sim {

inline uint32_t numberOf(ChainId chain) {
  return chain.value % kChainsPerCopies;
}
std::string describe(const ChainRow& row);

class Mdt {
 public:
  struct Update {
    uint64_t version = 0;
    std::vector<ChainRow> rows;
    std::map<uint32_t, oss::PeerAddress> peers;
  };

  explicit Mdt(Cluster& cluster) : cluster_(cluster), world_(cluster.world) {}

  // The chains are numbered from 0.
  void start(std::vector<ChainRow> rows, uint64_t rebuildAfterSeconds);
  // Call it a few times a second.
  void tick();
  void failOver(Duration pause);
  void disconnect(uint32_t ost);

  // ---- messages of the servers ----

  void offer(Server& server);
  void renew(Server& server, uint64_t version);
  void report(Server& server, std::vector<ChainReport> reports);
  void resignAll(Server& server);

  const std::vector<ChainRow>& rows() const { return latest_->rows; }
  const ChainRow& row(ChainId chain) const { return rows()[numberOf(chain)]; }

  // Runs when a changed row has been stored. `forced`: by the operator.
  std::function<void(const ChainRow& before, const ChainRow& after, bool forced)> onRow;
  uint32_t slowPercent = 0;  // of messages

 private:
  struct Registration {
    uint64_t number = 0;  // 0: none
    Duration leaseUntil{};
    std::vector<ChainReport> reports;  // that it has sent
  };

  void lead();
  Duration latency();
  void receive(Server& server, std::function<void(bool registered)> handle);
  void send(uint32_t ost, std::function<void(Server&)> handle);
  void accept(Server& server, Duration sent);
  void apply(uint32_t ost, ChainReport report);
  void extendLease(uint32_t ost);
  void observe(const Node& node);
  void forceIfIncomplete(ChainId chain);
  void repeatOldReport(uint32_t ost);
  void publish(bool forced = false);
  void push(uint32_t ost);

  Cluster& cluster_;
  World& world_;
  ClusterConfig config_;
  std::optional<mds::chains::Supervisor> supervisor_;  // none: there is no leader
  Duration leadsSince_{};
  std::vector<Registration> registrations_;  // by OST
  std::shared_ptr<const Update> latest_;
  std::map<uint32_t, oss::PeerAddress> peers_;
  std::map<ChainId, ChainRow> pretended_;  // Rule::kActivation
};

}  // namespace trainfs::chain_sim
