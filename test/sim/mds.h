// One simulated MDS: its machine, with a disk and a clock of its own pace, and the server on it
// while it lives.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <deque>
#include <memory>
#include <string>

#include "mds/base/precise_timer.h"
#include "mds/replica/raft/replica.h"
#include "mds/server/rpc/server.h"
#include "sim/disk.h"
#include "sim/world.h"

namespace trainfs::sim {

class Mds final : private mds::ReplicaPeers {
 public:
  Mds(World& world, uint16_t mdt, const mds::Members& members, const mds::Member& self);
  ~Mds();

  void start();
  void kill();
  // Kills it, and its last log entries rot, unless another replica has not recovered from that.
  void loseEndOfLog();
  bool alive() const { return life_ != nullptr; }
  // Somebody sets its wall clock: by a day at most, either way.
  void setClock();
  // Another one shall lead, if this one does.
  void handOver();

  // Null: nobody listens.
  kj::Own<kj::AsyncIoStream> connect(World::Host from);
  void accept(kj::Own<kj::AsyncIoStream> stream);  // while it is alive

  void advance();
  kj::TimePoint nextEvent();  // by the world's clock
  // It asks for a copy of another's store, and is started again with that.
  void copyIfNeeded();

  mds::Store& store() { return life_->storage.store(); }
  mds::Replica& replica() { return life_->replica; }
  mds::Core& core() { return life_->server.core(); }  // while it leads
  std::string describe();
  const mds::Member self;
  const uint16_t mdt;

 private:
  // Its clock, which is a little fast or slow, and goes on while it is frozen.
  struct Clock final : kj::MonotonicClock {
    Clock(const World& world, int64_t permille) : world(world), permille(permille) {}
    kj::TimePoint now() const override { return World::kStart + world.elapsed() * permille / 1000; }
    const World& world;
    const int64_t permille;
  };
  struct Listener final : kj::ConnectionReceiver {
    kj::Promise<kj::Own<kj::AsyncIoStream>> accept() override;
    kj::uint getPort() override { return 7171; }
    std::deque<kj::Own<kj::AsyncIoStream>> waiting;
    mds::Condition come;
  };
  struct Life final : kj::TaskSet::ErrorHandler {
    explicit Life(Mds& mds);
    void taskFailed(kj::Exception&& exception) override;
    kj::TimerImpl& timer;
    mds::PreciseTimer precise;
    const mds::Network network;
    DiskStorage storage;
    mds::Replica replica;
    Listener listener;
    mds::Server server;
    kj::TaskSet letters;  // that others have sent to it
  };
  void send(const mds::Member& to, mds::ReplicaLetter letter) override;
  kj::Promise<void> receive(World::Host from, mds::ReplicaLetter letter);
  kj::Promise<kj::Own<kj::AsyncIoStream>> connectTo(const std::string& address);
  Time wallTime() const;

  World& world_;
  mds::Statistics statistics_;
  Disk disk_;
  Clock clock_;
  int64_t wallSeconds_ = 0;                           // ahead of the world
  std::map<World::Host, kj::TimePoint> lastArrival_;  // of letters, which come in order
  // One for each life. Calls that a killed server has left end later, and still have timeouts.
  std::deque<kj::TimerImpl> timers_;
  std::unique_ptr<Life> life_;
};

}  // namespace trainfs::sim
