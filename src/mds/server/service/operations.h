// What clients ask for, between the RPC edge and the log: choices of the leader, who holds what
// open, and true sizes of files that others are writing. Plain structs in and out. Owned by the MDS
// event loop. A snapshot is opened and dropped within one turn of it.
#pragma once

#include <kj/async.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "mds/base/statistics.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/cluster/services/truncations.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/locks/lock_service.h"
#include "mds/coordination/multi_mdt/coordinator.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/coordination/sessions/names_in_flight.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/coordination/sizes/size_recovery.h"
#include "mds/readers/readers.h"
#include "mds/replica/net/wire.h"
#include "mds/state/namespace/names.h"
#include "trainfs/base/timer.h"

namespace trainfs::mds {

class AccessReports;
class ChangeCheck;
class TierService;
class TrashPolicy;
class WritePauses;

// Files of one directory page that are glimpsed at the same time.
inline constexpr size_t kGlimpsesAtOnce = 64;
// For one question, if truncations come in between.
inline constexpr int kGlimpsesOfOneFile = 4;

// The size of a file with more writers comes from its OSTs, without asking each writer.
inline constexpr size_t kWritersAskedMax = 8;

struct ChangeReply {
  int error = 0;
  bool existed = false;
  bool keepName = false;          // the new name, until it is recalled
  bool keepNames = false;         // of the new directory, which has none
  InodeId removed;                // has lost a name, and may be gone
  std::optional<Node> node;       // the inode concerned, where there still is one
  std::optional<Node> exchanged;  // for that one, and now has its old name
  std::vector<Node> directories;  // that have gained or lost a name
  bool sessionOver = false;       // the client broke the rules of its slots
  TimeParts time;                 // disk: from its way into the log until it was applied
};

struct LookedUp {
  Result<Node> node;
  bool keepName = false;  // that it is there, or is not (ENOENT), until it is recalled
};

// See Session.holdDirectory and Session.executeBatch in mds.capnp.
struct HoldRequest {
  InodeId directory;
  uint32_t uid = 0, gid = 0;
  uint32_t numbers = 0;
  bool writesBehind = false, ifAlone = false;
};
struct HoldGrant {
  InodeId first;
  std::vector<Layout> layouts;
  Time now;
  bool allKinds = false, forSubdirectories = false, withRenames = false;
  uint64_t room = kUnlimitedRoom;
};
struct BatchRequest {
  uint16_t slot = 0;
  uint64_t sequence = 0;
  std::vector<BatchedChange> changes;
};
struct BatchReply {
  int error = 0;  // ESTALE: the session has ended, or broke the rules of its slots
  bool retimed = false;
  std::vector<Result<Node>> reports;
  Time now;
};

// What a caller accepts while the size of a file depends on an OST that is down.
enum class Size : uint8_t {
  kExact,        // the call throws OVERLOADED, and the client retries
  kMayEstimate,  // see Node::estimated
};

class Operations {
 public:
  struct Parts {
    Store& store;
    Log& log;
    Choices& choices;
    OstTable& osts;
    OwnCommands& commands;
    SessionTable& sessions;
    LeaseService& leases;
    NamesInFlight& names;
    Glimpse& glimpse;
    Truncations& truncations;
    SizeRecovery& recovery;
    Reaper& reaper;
    MdtTable& mdts;
    PromisedInodes& promised;
    Coordinator& coordinator;
    Participant& participant;
    Statistics& statistics;
    WritePauses& pauses;
    TierService& tiers;
    LockService& locks;
    Readers& readers;
    AccessReports& accessReports;
    TrashPolicy& trash;
  };
  explicit Operations(const Parts& parts) : parts_(parts) {}

  // Fills in `reply`. A coroutine that returned one would keep a copy for each co_return in its
  // frame, and thousands of requests may wait at once.
  kj::Promise<void> execute(std::shared_ptr<Session> session, ChangeRequest request,
                            ChangeReply& reply);

  kj::Promise<LookedUp> lookup(std::shared_ptr<Session> session, InodeId parent,
                               std::string_view name);
  kj::Promise<Result<Node>> getattr(std::shared_ptr<Session> session, InodeId inode,
                                    Size size = Size::kExact);
  // The same without a coroutine, or nothing if the answer needs another server, client or thread.
  std::optional<LookedUp> lookupAtOnce(const Session& session, InodeId parent,
                                       std::string_view name);
  std::optional<Result<Node>> getattrAtOnce(const Session& session, InodeId inode);
  // The file with its exact size, for the MDS itself. Grants no delegation.
  kj::Promise<Result<Node>> sizeOf(InodeId inode);
  // Whether pages of the file may be kept that are read from now on, although others write it.
  kj::Promise<bool> fill(std::shared_ptr<Session> session, InodeId inode);
  kj::Promise<Result<DirPage>> readdir(std::shared_ptr<Session> session, InodeId inode,
                                       uint64_t cookie, uint32_t entriesMax, Listed listed,
                                       bool mayOmitSnapshots);
  kj::Promise<Result<Node>> open(std::shared_ptr<Session> session, OpenedFile file);
  kj::Promise<Status> release(std::shared_ptr<Session> session, InodeId inode);
  // False: it would have to wait, and nothing was done.
  bool releaseAtOnce(Session& session, InodeId inode);
  kj::Promise<Result<Node>> instantiate(std::shared_ptr<Session> session, InodeId inode,
                                        uint8_t component);

  kj::Promise<Result<HoldGrant>> holdDirectory(std::shared_ptr<Session> session,
                                               HoldRequest request);
  kj::Promise<BatchReply> executeBatch(std::shared_ptr<Session> session, BatchRequest request);

  kj::Promise<Result<NamesPage>> names(InodeId inode, InodeId root, NameCursor after);

  // Counts the finished mutations that may have moved a directory or changed who can search it.
  const uint64_t& pathChanges() const { return pathChanges_; }
  void notePathChange() { ++pathChanges_; }

 private:
  // Ends with kPlanAnew if a cross-MDT transaction or a client's hold is in the way.
  kj::Promise<void> attempt(std::shared_ptr<Session> session, ChangeRequest request,
                            ChangeReply& reply);
  // The directory of a mutation that may need a cross-MDT transaction, or none.
  InodeId jointDirectory(const ChangeRequest& request) const;
  // An error that can be returned without a recall or a log entry, or 0. See certainError().
  int unloggedError(const ChangeRequest& request, const Session& session);
  // Hold the result while the mutation is in the log.
  std::shared_ptr<void> noteOwnerChange(const Operation& op);
  // A mutation on its way through the log, and what has to be done afterwards.
  struct Submitted {
    kj::Promise<Outcome> outcome = nullptr;
    bool reap = false, report = false, opens = false, writing = false, makesDirectory = false;
    bool changesPaths = false;
    std::vector<Outdated::Name> names;  // new ones
    uint64_t grownBytes = 0;            // the new size, if other clients have to learn of it
    std::chrono::steady_clock::time_point at;
  };

  // The steps of attempt(). One that refuses the request sets `reply.error`, at once or when its
  // wait ends.
  struct Attempt {
    Session& session;
    ChangeRequest& request;
    ChangeReply& reply;
    ChangeCheck* check;  // null unless the session is restricted
    bool appendEnded = false, areTreesChecked = false;
  };
  using Wait = std::optional<kj::Promise<void>>;
  Wait checkRights(Attempt& state);
  Wait checkSnapshots(Attempt& state);
  Wait fetchPathForTiers(const Operation& op);
  Wait recallReservedQuota(const ChangeRequest& request);
  // Checks everything again after each wait. Nothing: the request has failed, or it is its turn.
  Wait nextObstacle(Attempt& state, LeaseService::Claim& claim);
  Wait refuseIfExecuted(Attempt& state);
  int prepareAndSubmit(Attempt& state, NamesInFlight::Hold& hold, Submitted& submitted);
  void takeOutcome(Attempt& state, const Submitted& submitted, const Outcome& outcome,
                   const LeaseService::Claim& claim);

  // Returns an errno, or 0 if `submitted` is filled in. Takes the operation out of `request`.
  int submit(const Session& session, ChangeRequest& request, Submitted& submitted);
  // Puts the inode and the new names into the reply. True: its size still has to be settled.
  bool describe(const Session& session, InodeId inode, const Submitted& submitted,
                ChangeReply& reply);
  uint64_t growthToAnnounce(const Session& session, const Operation& op);
  bool isPromised(const Operation& op, const Outdated& outdated) const;
  // Fills in what the leader chooses, and enters the inode that it removes in `hold`.
  Status prepare(ChangeRequest& request, const Session& session, NamesInFlight::Hold& hold);
  bool isRepeated(const ChangeRequest& request, const Session& session);
  Status prepareCreate(CreateOp& op, const Session& session);
  Status prepareLayout(ChangeRequest& request, const Session& session);
  void cutWhatOthersWrote(const Session& session, Operation& op);
  Result<Layout> newLayout(const Node& node, std::string_view text, const Session& session);
  bool namesKnownOsts(const Layout& layout) const;
  void tellRoom(Node& node);  // for writers
  // What has become of names, and of the directories that they are in.
  void tellNames(const Session& session, const LeaseService::Claim& claim, ChangeReply& reply);
  void prepareRemoval(InodeId parent, const std::string& name, const ChangeRequest& request,
                      const Session& session, NamesInFlight::Hold& hold,
                      std::vector<std::pair<InodeId, SessionId>>& holders);
  // Nothing is in the way of the change, and nobody else keeps what it makes out of date. True for
  // this turn of the event loop only: it is to be in the log before that ends.
  bool isItsTurn(const Operation& op, LeaseService::Claim& claim);
  // Resolves when that may be so. False: see LeaseService::recall.
  kj::Promise<bool> waitForTurn(const Operation& op, LeaseService::Claim& claim);
  // Set if a truncation has to wait for another client's append. False: that takes too long.
  std::optional<kj::Promise<bool>> awaitAppend(const ChangeRequest& request, const Session& session);
  // Set if the request has to clear a set-group-ID bit that apply() would leave. It resolves with
  // an errno, or with 0 when the request is to be checked again.
  std::optional<kj::Promise<int>> clearSetGroupId(const ChangeRequest& request,
                                                  const Session& session);
  kj::Promise<Status> created(std::shared_ptr<Session> session, Outcome made, bool writing);

  Status admitHold(const Session& session, const HoldRequest& request);
  std::vector<Layout> placeAhead(const Session& session, const HoldRequest& request);
  bool beginHold(const Session& session, InodeId directory);
  void describeGrant(const HoldRequest& request, const Attributes& newFile, HoldGrant& grant);
  // A directory that another session holds and may have changed, so that `node` cannot be the reply
  // to a request about `asked`; or none.
  InodeId holdAgainst(SessionId asker, InodeId asked, const Result<Node>& node);
  InodeId holdAgainst(SessionId asker, InodeId inode);
  void prepareBatch(Session& session, BatchOp& op, NamesInFlight::Hold& names);
  Result<Node> describeReported(const Session& session, const ReportOp& report);

  // Notes in the node that the session may keep it, if it may. The directory: by which it came to
  // it, or else the first that names it.
  void lend(const Session& session, Node& node, InodeId directory = kNoInode, bool listed = false);
  // What the store has in this turn of the event loop.
  struct StoredNode {
    Result<Node> node;
    bool isWrittenByOthers = false;
  };
  // `view` must not be newer than `node`: a last report changes the size and removes its writer.
  StoredNode withWriters(const View& view, const Session& session, Result<Node> node);
  // These grant delegations, and set `others` if the node's size still has to be settled.
  LookedUp grantEntry(const Session& session, InodeId parent, std::string_view name,
                      StoredNode stored, bool& others);
  Result<Node> grantInode(const Session& session, StoredNode stored, bool& others);
  bool hasManyWriters(InodeId inode) const;
  bool isOrphanOf(const Session& session, InodeId inode) const;
  // Whether the record may lag behind what somebody else has written.
  bool writtenByOthers(const View& view, SessionId asker, const Node& node);
  // Nothing: one of them does not answer any more.
  std::optional<LeaseService::Writers> otherWriters(SessionId asker, InodeId inode);
  // Nothing: not all of the others say what they have written. Either way the OSTs have it then.
  kj::Promise<std::optional<FileTruth>> askWriters(SessionId asker, InodeId inode);
  // EIO if part of the file cannot be looked at; then the node says what the rest does.
  kj::Promise<Status> settle(SessionId asker, Node& node, Size size = Size::kMayEstimate);
  kj::Promise<void> awaitTruncation(Node node, kj::TimePoint deadline);
  Status estimate(Node& node);
  kj::Promise<Status> settleAlone(SessionId asker, Node& node);
  kj::Promise<Status> settleTogether(Node& node);

  // The requests for the size of one file. One round of questions runs at a time, and its result
  // answers all requests that arrived before it began.
  struct SizeRounds {
    uint32_t askers = 0;
    uint64_t begun = 0;
    uint64_t finished = 0;  // the round that `status`, `node` and `failure` are from
    bool running = false;
    Status status = Done{};
    Node node;
    std::optional<kj::Exception> failure;
    Condition ended;
  };

  Parts parts_;
  std::unordered_map<InodeId, SizeRounds> sizeRounds_;
  uint64_t pathChanges_ = 0;
  // Inodes with a change of owner, mode, flags or project in the log, once for each change. What a
  // restricted session may change about them is unknown until then.
  std::unordered_multiset<InodeId> changingOwner_;
  Condition ownerChanged_;
};

}  // namespace trainfs::mds
