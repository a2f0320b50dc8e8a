// Plans what is to be done where records of several MDTs do not agree: a change of those MDTs like
// any other, of which some have done their part already. So it is made under the same promises, and
// what is changing anyway is left alone. Nothing that somebody may miss is thrown away: what has
// lost its last name gets one in lost+found, below the root. Owned by the MDS event loop.
#pragma once

#include "mds/coordination/multi_mdt/participant.h"
#include "mds/state/txn/joint_plan.h"

namespace trainfs::mds {

class MendPlanner {
 public:
  MendPlanner(Store& store, Participant::Peers peers);

  // Of a record here: a name that leads to another MDT's inode ('D'), a name that an inode has in
  // another MDT ('L', also for the first one, whose place is in the inode's record), or an inode
  // ('I') that has lost its name, or is a directory with names in several MDTs. A plan without
  // parts: nothing is wrong. One step at a time: what is left then, the next plan is for.
  // kPlanAnew: it is changing. Throws when an MDT cannot be reached.
  kj::Promise<Result<JointPlan>> plan(std::string key);

 private:
  using Planned = Result<JointPlan>;
  kj::Promise<Planned> planEntry(std::string key);
  kj::Promise<Planned> planName(InodeId inode, NamePlace at);
  kj::Promise<Planned> planInode(InodeId inode);
  kj::Promise<Planned> planPart(InodeId directory);
  kj::Promise<Planned> planHome(InodeRecord record, std::pair<InodeId, uint64_t> lost);
  kj::Promise<Planned> planLostFound(const std::string& name, const SeenName& at);
  // The name that the inode has is there.
  kj::Promise<Result<bool>> isThere(NamedInode name);
  // That MDT has the name, or the inode, and does not know of the other.
  kj::Promise<bool> isUnknown(uint16_t mdt, NamedInode name);
  PeerMdt& of(InodeId inode) { return peers_(inode.birthMdt()); }

  Store& store_;
  const Participant::Peers peers_;
  const uint16_t mdt_;
};

}  // namespace trainfs::mds
