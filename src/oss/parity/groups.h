// The fragments of one OST on one data worker: the entry point for the requests of clients, of the
// MDS, of other members and of the scrubber. It also rebuilds and repairs them in the background.
// Belongs to the worker's reactor. docs/design/parity.md#members.
//
// Errors besides those of ObjectStore:
//   ESTALE  this OST does not serve that fragment of the group, or not in that epoch
//   EAGAIN  not now; nothing was done
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <type_traits>
#include <utility>
#include <vector>

#include "oss/chain/replicas.h"
#include "oss/parity/group_member.h"

namespace trainfs::oss {

class Groups {
 public:
  explicit Groups(MemberContext context);
  Groups(const Groups&) = delete;
  Groups& operator=(const Groups&) = delete;

  // Follows the board. Call it after each of the board's changes.
  void refresh();
  // About once a second.
  void tick();
  // As Replicas::idle().
  bool idle() const { return tasks_ == 0; }

  // ---- for clients, in any epoch ----

  // As those of ObjectStore, but EIO unless the fragment is sealed. A failure starts a repair.
  Task<Result<ObjectStore::Slice>> read(ChainId group, ObjectId fragment, FileRange range,
                                        std::span<std::byte> room, ObjectStore::Reading reading);
  Task<Result<ObjectStore::Place>> seek(ChainId group, ObjectId fragment, uint64_t offsetBytes,
                                        Sought sought);
  Task<Result<std::vector<uint64_t>>> contentChecksums(ChainId group, ObjectId fragment,
                                                       BlockRange blocks);
  // An unsealed fragment does not exist.
  Task<Result<ObjectStore::Figures>> stat(ChainId group, ObjectId fragment);
  // EIO if the fragment is sealed.
  Task<Status> write(ChainId group, ObjectId fragment, uint64_t offsetBytes,
                     std::span<const std::byte> data, const uint64_t* pieceSums, Admission caller);

  // ---- for clients, in that epoch unless the fragment is sealed already ----

  // EIO if the group is not writable, or the fragment cannot have its length.
  Task<Status> seal(ChainRef ref, ObjectId fragment, Admission caller);

  // ---- for the MDS; without a group, for any fragment that this OST has ----

  // It sets `unsealed`.
  Task<Result<ObjectStore::Figures>> describe(std::optional<ChainRef> ref, ObjectId fragment);
  // A syncing member does it too.
  Task<Status> destroy(std::optional<ChainRef> ref, ObjectId fragment, Admission caller);

  // ---- for other members ----

  // The request has passed checkPeerFrame().
  Task<PeerReply> serve(PeerRequest request);

  // ---- for the scrubber ----

  // None unless the fragment is sealed, and none for a former member, which cannot repair it.
  std::optional<ChainId> groupOfSealed(const ObjectId& fragment);
  // See FragmentRepair and FragmentComparison.
  Task<Result<bool>> repair(ChainId group, ObjectId fragment, std::vector<BlockRange> ranges);
  Task<Result<bool>> compare(ChainId group, ObjectId fragment);
  // This member's missing fragments of the objects that other members list after the whole ID
  // `after`. The page's end is a whole ID too.
  Task<Result<ChainMarks::Page>> findMissing(ChainId group, ObjectId after);

 private:
  using Instant = std::chrono::steady_clock::time_point;
  struct WantedRepair {
    ChainId group;
    std::set<uint64_t> windows;  // their numbers
    Instant notBefore;
    std::chrono::seconds pause{1};  // after the next attempt that must be repeated
    bool isRunning = false;
    bool isWhole = false;  // all windows
  };
  struct Pass {
    uint64_t done = 0, stuck = 0;
  };

  // -- groups.cc --
  ChainEpochPtr find(ChainId group);
  Result<ChainEpochPtr> findServed(ChainId group, const ObjectId& fragment);
  Result<std::optional<ChainId>> groupOf(const ObjectId& fragment);
  Status checkSealed(ChainId group, const ObjectId& fragment);
  Status checkWritable(ChainId group, const ObjectId& fragment);
  // `read` returns a Task of a Result. `isWhole` tells whether its value is that of a good
  // fragment.
  template <typename Read, typename IsWhole>
  std::invoke_result_t<Read> readSealed(ChainId group, ObjectId fragment, BlockRange blocks,
                                        Read read, IsWhole isWhole);

  // -- groups_upkeep.cc --
  void start(Task<> task) { spawn(counted(std::move(task))); }
  Task<> counted(Task<> task);
  void wantRepair(ChainId group, const ObjectId& fragment, BlockRange blocks);
  void wantWholeRepair(ChainId group, const ObjectId& fragment);
  void resumeRepairs(const ChainEpoch& epoch);
  void startRepairs();
  Task<> runRepairs();
  Task<> runRepair(ObjectId fragment);
  Task<> awaitQuiet(const ChainEpoch& epoch);
  Task<> rebuild(ChainEpochPtr epoch);
  Task<> countObjects(ChainEpoch& epoch);
  Task<> rebuildAll(ChainEpoch& epoch, Pass& pass);
  Task<> rebuildOne(ChainEpoch& epoch, ObjectId fragment, Pass& pass, Permits& finished);
  Task<> release(ChainEpochPtr epoch);
  Task<Status> removeUnneeded(ChainEpoch& epoch);
  Task<> removeOne(ChainEpoch& epoch, ObjectId fragment, Status& status, Permits& parallel);

  GroupMember member_;
  uint64_t version_ = 0;  // of the board
  std::map<ChainId, ChainEpochPtr> groups_;
  std::map<ObjectId, WantedRepair> repairs_;
  // Whether a group has unconfirmed fragments of an earlier membership. No entry: not yet known.
  std::map<ChainId, bool> keeping_;
  uint32_t repairing_ = 0, tasks_ = 0;
  Permits rebuilding_;  // objects, of all groups
};

}  // namespace trainfs::oss
