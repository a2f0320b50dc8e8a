// All simulated OSSs, and the rules by which they accept the requests of clients. A simulated
// client calls it directly instead of sending bulk frames. It stores only the sizes of objects.
// Owned by Scenarios.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <vector>

#include "load/base/simulation.h"
#include "load/storage/mock_oss.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::load {

class MockStorage {
 public:
  // Switches all OSSs on.
  explicit MockStorage(Simulation& simulation);

  struct Request {
    BulkOp op = BulkOp::kRead;
    ObjectExtent extent;
    uint32_t ost = 0;
    uint32_t chainEpoch = 0;  // as the client knows it
    SessionId session;
    uint32_t sessionEpoch = 0;
  };
  // False: the OST is down, or its chain cannot take the request now.
  kj::Promise<bool> serve(Request request);

  MockOss& ossOf(uint32_t ost) { return *servers_.at(ost / MockOss::kOstsMax); }
  void setPower(bool on);
  void setRackPower(uint32_t rack, bool on);
  // Every chain keeps two members if one rack is lost.
  bool survivesRackLoss() const;

  // Resolves when every OST is registered, and all members of all chains serve.
  kj::Promise<void> untilWhole();
  // Resolves when no OST of the rack serves in a chain.
  kj::Promise<void> untilRackIsDropped(uint32_t rack);
  // Resolves when MDT0 has stopped adding chains.
  kj::Promise<void> untilChainsAreCreated();

 private:
  MockOst& ostAt(uint32_t ost) { return ossOf(ost).at(ost); }
  bool chainAdmits(const Request& request);
  bool reachesAllMembers(const oss::ChainEpoch& epoch);
  bool isWhole();
  bool servesInRack(uint32_t rack);
  size_t countMemberships();

  Simulation& simulation_;
  MockObjects objects_;
  std::vector<kj::Own<MockOss>> servers_;
};

}  // namespace trainfs::load
