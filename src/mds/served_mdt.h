// One MDT that this process serves: its metadata, its replica's part among the others, and the
// server in front. Belongs to the event loop that it is made on.
#pragma once

#include <kj/async-io.h>

#include <functional>
#include <memory>
#include <string>

#include "mds/base/doorbell.h"
#include "mds/base/options.h"
#include "mds/base/precise_timer.h"
#include "mds/base/statistics.h"
#include "mds/replica/log/journal.h"
#include "mds/replica/raft/replica.h"
#include "mds/replica/raft/replica_connection.h"
#include "trainfs/base/host_port.h"
#include "trainfs/process/target.h"

namespace trainfs::mds {

class ReplicaLinks;

struct MdtConfig {
  std::string directory;
  Target target;
  HostPort listen;        // port 0: any free one
  std::string advertise;  // host by which others reach it; empty: that of `listen`, or this one's
  JournalOptions journal;
  ServerOptions server;  // terms and limits; the rest follows from the target
  std::string damage = {};  // why its journal cannot be used
};

// By its address the others reach it, and clients that know another one.
Member replicaOf(const MdtConfig& mdt);

// Throws kj::Exception that says what is wrong with it.
std::unique_ptr<Journal> openJournal(const MdtConfig& mdt);

// The same, but if the files are damaged and other replicas can replace them, it sets `mdt.damage`
// and returns null.
std::unique_ptr<Journal> openJournalUnlessDamaged(MdtConfig& mdt);

// Of the file system that it is on.
Space spaceOfMdt(const std::string& directory);

class ServedMdt {
 public:
  using TellRole = std::function<void(std::string)>;  // each time it changes, in words

  // Listens. The statistics must outlive the event loop.
  ServedMdt(kj::AsyncIoContext& io, MdtConfig mdt, Statistics& statistics, TellRole tellRole);

  // Returns when `stop` has resolved and what was under way is durable. `journal` may be null.
  void run(std::unique_ptr<Journal> journal, kj::Promise<void> stop);

 private:
  bool serve(Journal& journal, kj::Promise<void> stop);
  bool repair(kj::Promise<void> stop);
  kj::Promise<void> copyWhenNeeded(Replica& replica, Journal& journal);
  void tellRole(bool leads);
  kj::Promise<void> tellRoles(Replica& replica);
  kj::Promise<void> handOver(Replica& replica, const ReplicaLinks& others);

  kj::AsyncIoContext& io_;
  PreciseTimer timer_{io_.provider->getTimer(), kj::systemPreciseMonotonicClock()};
  Doorbell probe_{io_.unixEventPort};
  MdtConfig mdt_;
  const Network network_ = kernelNetwork(io_, timer_, mdt_.server.keyring);
  Statistics& statistics_;
  const TellRole tellRole_;
  kj::Own<kj::ConnectionReceiver> listener_;
  ReplicaIdentity identity_;
  // Until then the replica counts as just started; see VoteGate.
  const kj::TimePoint startWaitEnd_ = timer_.now() + 30 * kj::SECONDS;
};

}  // namespace trainfs::mds
