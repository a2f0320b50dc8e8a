// A simulated OSS with a few OSTs. It speaks the real control protocol to the MDS: it registers,
// renews, checks sessions, and answers fence, stat, truncate and destroy. Simulated clients call it
// directly instead of sending bulk frames, and it stores only the sizes of objects.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "load/base/dialer.h"
#include "load/base/simulation.h"
#include "mds.capnp.h"
#include "trainfs/types.h"

namespace trainfs::load {

class MockOss {
 public:
  static constexpr uint32_t kOstsMax = 8;

  // Serves the OSTs from `firstOst` on, and starts to register them.
  MockOss(Simulation& simulation, uint32_t firstOst, uint32_t ostCount);

  // Takes an OST down, or lets it register again.
  void setUp(uint32_t ost, bool up);
  kj::Promise<void> untilRegistered(uint32_t ost);
  // Waits until the OST is registered, and fails if the MDS does not know the session.
  kj::Promise<void> admit(uint32_t ost, SessionId session, uint32_t epoch);
  void write(const ObjectExtent& extent);
  bool has(const ObjectExtent& extent);
  // The number of sessions that the MDS has.
  kj::Promise<size_t> countSessions();

 private:
  struct Object {
    uint64_t sizeBytes = 0;
    Time mtime;
  };
  struct Ost {
    uint32_t index = 0;
    bool up = true;
    std::optional<rpc::OstLease::Client> lease;
    std::unordered_map<ObjectId, Object> objects;
  };
  class Control;

  Ost& at(uint32_t ost) { return osts_.at(ost - osts_.front().index); }
  kj::Promise<void> stayRegistered();
  kj::Promise<void> serve(HostPort server);
  kj::Promise<void> registerOst(Ost& ost);
  kj::Promise<void> renew(Ost& ost);
  kj::Duration silenceMax() const;

  Simulation& simulation_;
  Dialer dialer_;
  std::vector<Ost> osts_;
  std::optional<rpc::Mds::Client> mds_;
  std::unordered_set<uint64_t> validSessions_;
  uint64_t registrations_ = 0;
  Condition registered_;
  Condition wanted_;  // an OST is to register
};

// All mock OSSs.
class MockStorage {
 public:
  explicit MockStorage(Simulation& simulation);
  MockOss& ossOf(uint32_t ost) { return *servers_.at(ost / MockOss::kOstsMax); }

 private:
  std::vector<kj::Own<MockOss>> servers_;
};

}  // namespace trainfs::load
