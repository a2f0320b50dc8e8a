// Leads the changes of names that several MDTs have a part in: plans them, has the others promise
// their parts, decides, and tells them until they have done theirs. What is decided is in the
// store, so whoever leads this MDT next goes on telling. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "mds/cluster/services/mdt_table.h"
#include "mds/coordination/multi_mdt/mend_plan.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/replica/net/wire.h"
#include "mds/state/txn/joint_plan.h"

namespace trainfs::mds {

class Coordinator {
 public:
  struct Services {
    Store& store;
    Log& log;
    Choices& choices;
    OwnCommands& commands;
    SessionTable& sessions;
    LeaseService& leases;
    NamesInFlight& names;
    PromisedInodes& promised;
    MdtTable& mdts;
    kj::Timer& timer;
    const ServerOptions& options;
    kj::TaskSet& tasks;  // outlived by all parts
  };
  Coordinator(const Services& services, Participant::Peers peers);

  struct Request {
    Command command;  // of a client, in a slot; or a MendOp
    uint16_t mdt = kAnyMdt;
    std::vector<InodeId> keepOpen;  // inodes that the client has open
    InodeId meant;                  // see RmdirOp
    std::optional<JointPlan> plan = {};  // of a restore from the trash; the command only names it
  };
  // Whether other MDTs have a part in it. As the store is now: who asks has seen to it that the
  // names do not change.
  bool concerns(const Operation& op, uint16_t mdt) const;
  // An outcome of kPlanAnew (parts.h): others are changing something of it. Nothing was done, and
  // it is to come again a little later. Throws OVERLOADED when an MDT cannot be reached.
  kj::Promise<Outcome> run(Request request);

  Fate fate(TransactionId transaction, uint16_t mdt) const;
  // What is wrong about a record here, as other MDTs see it; run() puts it right if it is asked for
  // a MendOp with that key.
  kj::Promise<Result<JointPlan>> planMend(std::string key) { return mends_.plan(std::move(key)); }
  // Tells what an earlier leader has decided. When the participant knows its promises.
  void begin();

 private:
  using Planned = Result<JointPlan>;
  kj::Promise<Planned> plan(const Request& request);
  kj::Promise<Planned> planNewDirectory(const CreateOp& op, const Request& request);
  kj::Promise<Planned> planLink(const LinkOp& op);
  kj::Promise<Planned> planRemoval(InodeId parent, const std::string& name, bool ofDirectory);
  kj::Promise<Planned> planAttributes(InodeId directory);
  kj::Promise<Planned> planNamesToMove(const SetXattrOp& op, const Identity& identity);
  kj::Promise<Result<SeenName>> seeName(InodeId directory, const std::string& name) {
    return findName(peers_, directory, name);
  }
  kj::Promise<Result<SeenInode>> seeInode(InodeId inode);
  kj::Promise<Result<SeenInode>> seeNamed(InodeId directory, const std::string& name,
                                          InodeId inode);
  kj::Promise<Planned> planRename(const RenameOp& op, const Command& command);
  kj::Promise<Status> checkCircles(const JointPlan& plan);
  kj::Promise<Result<bool>> isWithin(InodeId directory, InodeId ancestor);

  kj::Promise<Status> havePromised(TransactionId transaction, const JointPlan& plan,
                                   std::vector<uint16_t>& promised);
  std::shared_ptr<PromisedInodes::Hold> holdMoves();
  void drop(TransactionId transaction, const std::vector<uint16_t>& promised);
  kj::Promise<void> tell(Decision decision, std::shared_ptr<PromisedInodes::Hold> moving);
  TransactionId newTransaction();
  PeerMdt& of(InodeId inode) { return peers_(inode.birthMdt()); }

  Services services_;
  const uint16_t mdt_;
  const Participant::Peers peers_;
  MendPlanner mends_;
  uint64_t transactions_;         // counts from anywhere
  std::set<TransactionId> open_;  // not decided yet
};

}  // namespace trainfs::mds
