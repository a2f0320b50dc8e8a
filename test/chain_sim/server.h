// One run of an OSS with one OST: the real board, object stores and chain logic, and a stand-in for
// its control thread. A kill destroys it and abandons its coroutines, whose frames leak.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "chain_sim/cluster.h"
#include "chain_sim/mdt.h"
#include "chain_sim/network.h"
#include "oss/chain/replicas.h"

namespace trainfs::chain_sim {

class Server : public std::enable_shared_from_this<Server> {
 public:
  struct Worker {
    Worker(Server& server, oss::WorkerShare share);

    oss::Reactor reactor;
    oss::ObjectStore store;
    Links links;
    oss::Replicas replicas;
  };

  Server(Cluster& owner, Node& machine);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // The server whose code is running.
  static Server& current();

  void start();
  // A clean shutdown. `ended` runs outside of the server.
  void stop(Action ended);
  void pause() { paused_ = true; }
  void resume();
  bool isPaused() const { return paused_; }

  // Runs the action in this server, unless it has ended by then. A pause delays it.
  void after(Duration delay, Action action);
  // Runs a request, which a clean shutdown waits for. Call it from such an action.
  void serve(Task<> request) { spawn(counted(std::move(request))); }

  uint32_t workers() const { return workers_.size(); }
  Worker& worker(uint32_t number) { return workers_[number]; }
  Worker& workerFor(const ObjectId& object);
  // Null if the server has no row of that chain.
  oss::ChainEpochPtr epochOf(ChainId chain) const;
  mds::chains::Presence presence() const { return {node.ost, verifier_, incarnation_}; }

  // ---- from MDT0 ----

  void registered(uint64_t registration, Duration sent, const Mdt::Update& update);
  void renewed(uint64_t registration, Duration sent, bool known);
  void update(uint64_t registration, const Mdt::Update& update);
  uint64_t registration() const { return registration_; }

  // ---- the system (seams.cc) ----

  io_uring_sqe* takeEntry() { return &entries_.emplace_back(); }
  void commit(oss::IndexChange change, oss::ObjectIndex::Done done);
  int open(const char* path, int flags);
  // Null for a directory.
  const FilePtr& fileOf(int descriptor);

  Cluster& cluster;
  World& world;
  Node& node;
  oss::ChainBoard board;

 private:
  struct Commit {
    oss::IndexChange change;
    oss::ObjectIndex::Done done;
  };
  struct OpenFile {
    FilePtr file;
    bool isLeafDirectory = false;
  };
  struct Operation;

  void run(const Action& action);
  void submit(const io_uring_sqe& entry);
  int execute(const Operation& operation);
  void commitNext();
  Task<> counted(Task<> request);
  void tick();
  void renew();
  void report();
  void extendLease(Duration sent, bool begins);
  Task<> cleanLeftovers();
  Task<> shutDown(Action ended);

  const uint64_t verifier_, incarnation_;
  oss::Lease lease_;
  oss::ObjectIndex index_;
  std::deque<Worker> workers_;
  std::deque<io_uring_sqe> entries_;
  std::vector<Commit> commits_;
  std::vector<OpenFile> openFiles_;
  std::vector<Action> delayed_;
  bool paused_ = false, committing_ = false, resignedAll_ = false, stopping_ = false;
  uint32_t requests_ = 0;
  uint64_t registration_ = 0;  // the last one that the server has asked for
  bool isRegistered_ = false;
  uint64_t version_ = 0;  // of the last update
};

}  // namespace trainfs::chain_sim
