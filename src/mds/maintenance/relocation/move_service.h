// The MDS's side of moving a file to a new layout, and of extending a layout past a full OST. See
// Session.beginMove in mds.capnp, and docs/design/relocation.md. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <functional>
#include <string>
#include <unordered_map>
#include <vector>

#include "mds/maintenance/policy/policy_parts.h"
#include "mds/state/model/command.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

class WritePauses;

struct MoveId {
  InodeId inode;
  SessionId session;
  uint64_t token = 0;
};

struct MoveRequest {
  MoveId id;
  Layout target;
  std::string node, rack;
  uint32_t ifGeneration = 0;
  bool dryRun = false;
  bool unshare = false, sameChains = false;
  bool byAdministrator = false;
  ParityCode encodeAs = {};  // if set, only the pool of `target` counts
  bool withClones = false;   // the commit may take the other holders along
};

struct MoveCommit {
  MoveId id;
  uint32_t generation = 0;
  uint64_t pause = 0;
  std::vector<std::pair<uint8_t, uint32_t>> exists = {};
  bool withClones = false, byAdministrator = false;
};

struct MoveState {
  Refusal refusal;  // if there is one, the rest is empty
  Node source = {};
  Layout target = {};
  bool written = false;
  uint64_t pause = 0;
  bool clonable = false;
};

struct Extension {
  InodeId inode;
  SessionId session;
  uint32_t generation = 0;
  uint8_t component = 0;
  uint64_t endBytes = 0;
  std::vector<ChainId> full;
};

class MoveService {
 public:
  using SizeOf = std::function<kj::Promise<Result<Node>>(InodeId)>;
  MoveService(const PolicyParts& parts, WritePauses& pauses, SizeOf sizeOf);

  enum class Writers : uint8_t { kContinue, kPause, kBlock };

  kj::Promise<MoveState> begin(MoveRequest request);
  kj::Promise<MoveState> advance(MoveId id, Writers writers);
  // These resolve to an errno, or 0.
  kj::Promise<int> commit(MoveCommit request);
  kj::Promise<int> end(MoveId id);
  kj::Promise<int> extend(Extension extension);

  // `unshare`: see UnshareOp.
  kj::Promise<Result<Node>> currentLayout(InodeId inode, bool unshare);
  // Resolves to the target. In file_clones.cc, like commitShared().
  kj::Promise<Result<Node>> clone(SessionId session, CloneOp op);

 private:
  // In place of the number of a pause, together with Layout::sharing: the source cannot change.
  static constexpr uint64_t kSharedSource = uint64_t{1} << 63;

  bool isActive() const;
  // Deals with another move of the file, which the request may interrupt or have to wait for.
  kj::Promise<Refusal> makeWay(MoveId id);
  void noteWaitingWriter(InodeId inode);
  bool hasWaitingWriter(InodeId inode) const;
  // Leaves the target in the request.
  Refusal chooseTarget(MoveRequest& request, const Node& file);
  kj::Promise<int> commitShared(MoveCommit request);
  // These three are in file_encoding.cc.
  Refusal chooseEncodedTarget(MoveRequest& request, const Node& file);
  // The other holders of the file's objects, which all have to get the encoded ones too.
  Refusal findFollowers(const Node& file, const Layout& target, bool withClones,
                        bool byAdministrator, std::vector<InodeId>& followers) const;
  kj::Promise<int> commitEncoded(MoveCommit request, Layout target);
  // Runs the swap after recalling the layout of `moved` from all clients but `keeper`.
  kj::Promise<int> swapShared(SwapSharedOp op, std::vector<InodeId> moved, SessionId mover,
                              SessionId keeper);
  void noteEnded(InodeId inode);
  // Adds the target as it is stored now, after placing what the source has grown into.
  kj::Promise<MoveState> describe(MoveId id, MoveState state);

  PolicyParts parts_;
  WritePauses& pauses_;
  SizeOf sizeOf_;
  uint64_t extensions_ = 0;
  // Until these times, migrations leave the files to the writers that want to unshare them.
  std::unordered_map<InodeId, kj::TimePoint> waitingWriters_;
};

}  // namespace trainfs::mds
