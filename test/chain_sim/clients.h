// The requests of clients and of the MDS. Each is entered into its object's History when the server
// starts and ends it, which is stricter than the times at the client.
#pragma once

#include <atomic>
#include <memory>
#include <vector>

#include "chain_sim/cluster.h"
#include "oss/chain/replicas.h"

namespace trainfs::chain_sim {

class Clients {
 public:
  explicit Clients(Cluster& cluster) : cluster_(cluster), world_(cluster.world) {}

  // A write, punch, sync, truncation or destroy. It is resent until it succeeds. If it fails or is
  // abandoned, its session is fenced and the MDS recovers the size.
  void startChange();
  void startChange(Object& object, oss::PeerOp op);
  // One read, stat, loan or scrub at any server, whatever the row says. It is not resent.
  void probe();
  // Reads a whole replica, which must work unless no member has the data.
  void verify(Object& object, Node& node);
  void rowChanged(const ChainRow& before);

  bool idle() const { return changes_.empty() && verifying_ == 0; }

  uint32_t abandonPercent = 0;

 private:
  struct Change {
    uint32_t number = 0;
    Object* object = nullptr;
    oss::PeerOp op = oss::PeerOp::kSync;
    bool isDurable = false;       // a write that takes a sync along
    uint32_t first = 0, end = 0;  // cells
    History::Values values;
    std::atomic<bool> fenced{false};
    bool done = false;  // no attempt may take effect any more
    uint32_t attempts = 0, epoch = 0;
    bool awaitsReply = false;
  };
  using ChangePtr = std::shared_ptr<Change>;
  struct HeldLoan {
    Object* object = nullptr;
    std::weak_ptr<Server> lender;
    uint32_t epoch = 0;
    FilePtr file;
    uint64_t changes = 0, sizeBytes = 0;
    std::vector<uint64_t> sums;
    Duration validUntil{};
  };

  // -- clients.cc --
  void startStream(Object& object);
  void launch(Object& object, oss::PeerOp op, uint32_t first, uint32_t end);
  static void setValues(Change& change);
  void poll(const ChangePtr& change, Duration pause);
  void send(const ChangePtr& change);
  void fence(Change& change);
  Task<> serveChange(Server& server, ChangePtr change, uint32_t attempt, uint32_t epoch);
  void acknowledged(Change& change, History::Tick start, uint64_t verifier);
  Task<> serveRecovery(Server& server, ChangePtr change, uint32_t attempt);
  void reply(const ChangePtr& change, uint32_t attempt, int error);

  // -- clients_read.cc --
  Task<int> read(Server& server, Object& object, uint32_t first, uint32_t end);
  Task<int> stat(Server& server, Object& object, uint32_t recovered);
  Task<> borrow(Server& server, Object& object);
  Task<> scrub(Server& server, Object& object);
  Task<> verifyReplica(Server& server, Object& object);
  void useLoans();
  void readLoan(const HeldLoan& loan);
  void observe(Object& object, uint32_t ost, History::Tick start, History::Values seen);
  bool mayFail(Server& server, const Object& object) const;
  void checkError(Server& server, const Object& object, int error, bool excused);

  Cluster& cluster_;
  World& world_;
  std::vector<ChangePtr> changes_;
  std::map<ChainId, ChainRow> staleRows_;
  std::vector<HeldLoan> loans_;
  uint32_t started_ = 0, verifying_ = 0;
};

}  // namespace trainfs::chain_sim
