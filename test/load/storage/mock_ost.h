// One simulated OST as MDT0 sees it: its registration, and its part in chains. The real OSS's
// ChainBoard follows the epochs and decides what to report. It copies no data, so a resync takes a
// fixed time. Owned by a MockOss.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "load/base/simulation.h"
#include "oss.capnp.h"
#include "oss/store/chain_board.h"

namespace trainfs::load {

class MockOst {
 public:
  MockOst(Simulation& simulation, uint32_t index) : simulation_(simulation), index_(index) {}

  // A start after a power cut: the OST has a new verifier, and remembers only its last rows.
  void boot();
  void describe(rpc::OstRegistration::Builder registration) const;
  void fillStats(rpc::OstStats::Builder stats) const;
  // With the rows from the reply to the registration.
  void noteRegistered(rpc::ChainUpdate::Reader update);
  // Follows the rows and sends reports. Throws when the registration ends.
  kj::Promise<void> follow(rpc::OstLease::Client client);

  uint32_t index() const { return index_; }
  // Null if the OST does not know the chain.
  oss::ChainEpochPtr epochOf(ChainId chain) const;
  // Throws as the real OSS does, unless it is the head in that epoch. Chain 0: one copy.
  void requireHead(uint32_t chain, uint32_t epoch) const;
  oss::ChainBoard& board() { return *board_; }
  const std::vector<ChainRow>& rows() const { return rows_; }
  // All members serve in each of its chains.
  bool areChainsWhole() const;

  bool isWanted = true;                        // false: a scenario has taken it down
  std::optional<rpc::OstLease::Client> lease;  // while it is registered
  uint64_t numberAtMds = 0;                    // of that registration

 private:
  void apply(rpc::ChainUpdate::Reader update);
  kj::Promise<void> watch(rpc::OstLease::Client client);
  kj::Promise<void> sendReports(rpc::OstLease::Client client);
  bool finishResyncs();

  Simulation& simulation_;
  const uint32_t index_;
  uint64_t start_ = 0, acceptedStart_ = 0, verifier_ = 0;
  uint64_t version_ = 0;  // of the last update; 0: the MDS has no chains
  std::vector<ChainRow> rows_;
  std::unique_ptr<oss::ChainBoard> board_;
  std::map<ChainId, oss::ChainEpochPtr> epochs_;  // those of `board_`
  Condition reported_;
};

}  // namespace trainfs::load
