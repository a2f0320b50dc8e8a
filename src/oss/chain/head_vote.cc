// After a crash the head has computed some checksums from whatever its disk held, so they may cover
// corruption. Before it serves or copies such an unproven block, it asks the other members.
#include <algorithm>
#include <array>
#include <cerrno>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "oss/chain/head.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

bool hasMissedNoChange(const ChainMember& member) {
  return member.complete && !member.isNew;
}

PeerRequest checksumsRequest(ObjectId object, BlockRange blocks) {
  return {.op = PeerOp::kChecksums,
          .flags = kPeerReconciles,
          .object = object,
          .offsetBytes = blocks.first,
          .lengthBytes = blocks.end - blocks.first};
}

}  // namespace

// The checksums that another member has for a window of blocks.
struct Head::Ballot {
  size_t position = 0;
  bool keptWrites = false;
  bool isWitness = false;  // otherwise it may be stale, and can only break a tie
  uint64_t sizeBytes = 0;
  std::vector<uint64_t> checksums;

  bool has(size_t index, uint64_t checksum) const {
    return index < checksums.size() && checksums[index] == checksum;
  }
};

// The vote on one object.
struct Head::Vote {
  ObjectId object;
  uint64_t syncedBlocks = 0;
  FailedVote earlier;
  bool lacksEnd = false;              // see FailedVote
  uint64_t taken = 0, undecided = 0;  // blocks
  bool tied = false;
  int error = 0;  // why the head could not read, write or complete its own copy
  // The current window.
  uint64_t firstBlock = 0;
  PeerReply own;
  std::vector<Ballot> ballots;

  bool hasStopped() const { return tied || error != 0; }
  bool isEarlierWitness(const ChainMember& member) const {
    return !member.isNew && std::ranges::count(earlier.witnesses, member.ost) > 0;
  }
  bool isComplete(const ChainMember& member) const {
    return hasMissedNoChange(member) || isEarlierWitness(member);
  }
  size_t votesFor(size_t index, uint64_t checksum) const {
    return std::ranges::count_if(ballots,
                                 [&](const Ballot& ballot) { return ballot.has(index, checksum); });
  }
};

// After a crash of all members, one serves alone at first and the others follow.
bool Head::expectsWitness() const {
  return epoch_->serving == 1 && !epoch_->activated &&
         std::ranges::any_of(epoch_->row.members, [](const ChainMember& member) {
           return hasMissedNoChange(member) && !member.getsChanges();
         });
}

// A new member means that a rebuild has begun. If two members serve, a write to any other object
// ends the completeness of the third, which can still have the block.
bool Head::expectsTieBreaker() const {
  return std::chrono::steady_clock::now() < started_ + member_.limits.tieWait && !hasNewMember() &&
         std::ranges::any_of(
             epoch_->row.members,
             [&](const ChainMember& member) {
               return !member.getsChanges() && !member.isNew &&
                      (member.complete || epoch_->serving > 1);
             });
}

// The return of a member ends the epoch.
Task<> Head::awaitWitness() {
  const auto deadline = started_ + member_.limits.witnessWait;
  for (Backoff backoff(member_.reactor);
       !epoch_->ended && expectsWitness() && std::chrono::steady_clock::now() < deadline;)
    co_await backoff.wait();
}

// The head may take blocks only from a member that has every write that the chain still promises.
// With a new verifier, the chain promises no unsynced write from before.
Task<std::vector<Head::Ballot>> Head::askMembers(const Vote& vote, PeerRequest request) {
  std::vector<Ballot> ballots;
  for (size_t position = 1; position < epoch_->path.size(); ++position) {
    const ChainMember& member = *epoch_->row.find(epoch_->path[position]);
    if (member.isNew) continue;
    auto reply = co_await ask(position, request);
    if (reply.error != 0) continue;
    const bool keptWrites = member.serves() || (reply.flags & kPeerKeptWrites) != 0;
    const bool newVerifier =
        member_.index.lostUnsynced() || (reply.flags & kPeerServedEarlier) != 0;
    ballots.push_back(
        {.position = position,
         .keptWrites = keptWrites,
         .isWitness = member.serves() || (vote.isComplete(member) && (keptWrites || newVerifier)),
         .sizeBytes = reply.sizeBytes,
         .checksums = std::move(reply.words)});
  }
  co_return ballots;
}

// The object is doubtful, so no request reads or changes it meanwhile. EAGAIN: the vote is tied.
// EIO, ENOSPC: the head's disk has failed it, and another member may have the right data.
Task<Status> Head::vote(ObjectId object) {
  const Unproven unproven = co_await member_.store.unproven(object);
  Vote vote{.object = object,
            .syncedBlocks = unproven.syncedBlocks,
            .earlier = unproven.failedVote,
            .lacksEnd = unproven.failedVote.lacksEnd,
            .error = unproven.isPartial ? EIO : 0};
  if (!vote.hasStopped() && !unproven.blocks.empty()) co_await restoreEnd(vote, unproven.blocks);
  // Also if the witnesses are gone for good: clients would read zeros in place of synced data.
  if (vote.lacksEnd && vote.error == 0) vote.error = EIO;
  for (const BlockRange range : unproven.blocks.ranges())
    for (uint64_t first = range.first; first < range.end && !epoch_->ended && !vote.hasStopped();)
      first = co_await voteOn(vote, {first, std::min(range.end, first + kWindowBlocks)});
  const auto warn = [&](const std::string& text) {
    spdlog::warn("{}: chain {}: object {}: {}", member_.name, chainName(epoch_->row.id),
                 objectIdHex(object), text);
  };
  if (vote.taken > 0)
    warn("replaced " + std::to_string(vote.taken) + " blocks that no other copy confirms");
  if (vote.tied) {
    warn(
        "two copies differ after a crash; waiting for the third. Start its OST, or declare it "
        "lost");
    co_return Errno(EAGAIN);
  }
  if (vote.error != 0 && co_await noteFailedVote(vote))
    co_return Errno(vote.error == ENOSPC ? ENOSPC : EIO);
  if (vote.undecided > 0 && !epoch_->ended)
    warn("no majority for " + std::to_string(vote.undecided) + " blocks; keeping the head's data");
  if (vote.earlier == FailedVote{}) co_return Done{};
  // The witnesses can miss changes from now on.
  const LocalChange running(*epoch_);
  if (epoch_->ended) co_return Errno(ESTALE);
  if (!co_await member_.store.setFailedVote(object, {})) co_return Errno(EIO);
  co_return Done{};
}

// False: the head's copy counts all the same, because no other member has all changes.
// An activation will make those that have incomplete, but no client can change the object before a
// vote succeeds. So a head that serves alone stores them, and they stay witnesses in later epochs.
Task<bool> Head::noteFailedVote(const Vote& vote) {
  FailedVote failed{.lacksEnd = vote.lacksEnd};
  for (const ChainMember& member : epoch_->row.members)
    if (member.ost != epoch_->path.front() && vote.isComplete(member) &&
        failed.witnesses.size() < FailedVote::kWitnessesMax)
      failed.witnesses.push_back(member.ost);
  if (failed == FailedVote{}) co_return false;
  if (epoch_->ended) co_return true;
  if (!std::exchange(open_.at(vote.object).lacksEnd, vote.lacksEnd) && vote.lacksEnd)
    spdlog::error(
        "{}: chain {}: object {} has lost its end in a crash, and no other copy can deliver it; "
        "start the chain's other OSTs, or remove the file, which blocks their resync",
        member_.name, chainName(epoch_->row.id), objectIdHex(vote.object));
  const LocalChange running(*epoch_);
  // If that fails, the next vote tries again.
  if (epoch_->serving == 1 && !epoch_->ended)
    (void)co_await member_.store.setFailedVote(vote.object, std::move(failed));
  co_return true;
}

// A file that is shorter than at its last sync was cut by its disk, or by a truncation that was not
// acknowledged. The MDS repeats that, so the head takes back what all witnesses still have.
Task<> Head::restoreEnd(Vote& vote, const BlockSet& unproven) {
  const auto own = co_await member_.store.stat(vote.object);
  uint64_t block = own ? own->sizeBytes / kBlockBytes : ObjectStore::kNoBlock;
  if (own && block >= vote.syncedBlocks) vote.lacksEnd = false;
  if (block >= vote.syncedBlocks || !unproven.contains({block, block + 1})) co_return;
  auto witnesses = co_await askMembers(vote, checksumsRequest(vote.object, {block, block + 1}));
  std::erase_if(witnesses, [](const Ballot& ballot) { return !ballot.isWitness; });
  if (witnesses.empty()) co_return co_await awaitWitness();
  const Ballot& shortest = *std::ranges::min_element(witnesses, {}, &Ballot::sizeBytes);
  vote.lacksEnd = shortest.sizeBytes > own->sizeBytes;
  if (!vote.lacksEnd) co_return;
  vote.own.sizeBytes = shortest.sizeBytes;
  const uint64_t last = std::min(blocksOf(shortest.sizeBytes), vote.syncedBlocks) - 1;
  while (block <= last && !epoch_->ended && !vote.hasStopped()) {
    const auto theirs =
        co_await ask(shortest.position, checksumsRequest(vote.object, {block, block + 1}));
    if (block < last && !theirs.words.empty() && theirs.words[0] == zeroBlockSum()) {
      block = std::min(theirs.value, last);
      continue;
    }
    bool isTaken = false;
    for (const Ballot& witness : witnesses)
      if (!isTaken) isTaken = co_await takeBlock(vote, block, witness.position, own->sizeBytes);
    // With its own size the head would cut the witnesses, which have the blocks after this one.
    if (!isTaken) vote.error = EIO;
    ++block;
  }
  vote.lacksEnd = block <= last || vote.error != 0;
}

// Returns the next block that may have data.
Task<uint64_t> Head::voteOn(Vote& vote, BlockRange blocks) {
  // Only a window that ends with its chunk lets the store skip holes.
  blocks.end = std::min(blocks.end, (chunkOfBlock(blocks.first) + 1) * kChunkBlocks);
  const PeerRequest request = checksumsRequest(vote.object, blocks);
  vote.firstBlock = blocks.first;
  vote.own = co_await ask(0, request);
  vote.error = vote.own.error;
  if (vote.error != 0) co_return ObjectStore::kNoBlock;
  vote.ballots = co_await askMembers(vote, request);
  for (size_t i = 0; i < vote.own.words.size() && !epoch_->ended && !vote.hasStopped(); ++i) {
    const bool confirmed = std::ranges::any_of(vote.ballots, [&](const Ballot& ballot) {
      return ballot.isWitness && ballot.has(i, vote.own.words[i]);
    });
    if (!confirmed) co_await decide(vote, i);
  }
  co_return vote.own.value;
}

// For a block that no witness confirms. A witness's own version may be the corrupt one, so the head
// takes it only if a second member has it too, or if it is proven.
Task<> Head::decide(Vote& vote, size_t index) {
  const uint64_t block = vote.firstBlock + index;
  const PeerRequest request = checksumsRequest(vote.object, {block, block + 1});
  // After a power cut, copies usually differ in the blocks that were never synced.
  bool disputed = false, isSuspicious = block < vote.syncedBlocks || !member_.index.lostUnsynced();
  for (const Ballot& ballot : vote.ballots) {
    if (!ballot.isWitness || index >= ballot.checksums.size()) continue;
    disputed = true;
    isSuspicious |= ballot.keptWrites;
    if (vote.votesFor(index, ballot.checksums[index]) < 2) {
      const auto reply = co_await ask(ballot.position, request);
      if (reply.error != 0 || (reply.flags & kPeerProven) == 0) continue;
      co_await awaitWitness();
    }
    if (co_await takeBlock(vote, block, ballot.position)) co_return;
  }
  if (disputed && vote.votesFor(index, vote.own.words[index]) == 0) {
    ++vote.undecided;
    vote.tied = isSuspicious && !epoch_->ended && expectsTieBreaker();
  }
  if (!vote.tied) co_await awaitWitness();
}

// False: the member has not sent the block. The object keeps its size, which may differ from the
// other member's by a change in flight. The bytes before `fromBytes` stay as they are.
Task<bool> Head::takeBlock(Vote& vote, uint64_t block, size_t position, uint64_t fromBytes) {
  const PeerRequest fetch{.op = PeerOp::kFetch, .object = vote.object, .offsetBytes = block};
  const auto theirs = co_await ask(position, fetch);
  const uint64_t begin = block * kBlockBytes, offsetBytes = std::max(begin, fromBytes);
  const uint64_t end = std::min(begin + theirs.data.size(), vote.own.sizeBytes);
  if (theirs.error != 0 || end <= offsetBytes) co_return false;
  const auto data = std::span(theirs.data).subspan(offsetBytes - begin, end - offsetBytes);
  const std::array<uint64_t, 1> checksum{blockSum(data.data(), data.size())};
  const PeerRequest write{.op = PeerOp::kWrite,
                          .object = vote.object,
                          .offsetBytes = offsetBytes,
                          .lengthBytes = data.size(),
                          .words = checksum,
                          .data = data};
  vote.error = (co_await ask(0, write)).error;
  if (vote.error == 0) ++vote.taken;
  co_return true;
}

Task<bool> Head::hasUnproven(ObjectId object) {
  const Unproven unproven = co_await member_.store.unproven(object);
  co_return unproven.isPartial || !unproven.blocks.empty();
}

// A resync must not overwrite the witnesses before the vote.
Task<Status> Head::awaitVote(ObjectId object) {
  if (!open_.contains(object) || !co_await hasUnproven(object)) co_return Done{};
  for (;;)
    if (auto status = co_await prepare(object, false); status.errnoOrZero() != EAGAIN)
      co_return status;
}

// It goes on after a vote that has failed, because the removal of that object needs an activation.
Task<> Head::awaitVotes(Self self, std::vector<ObjectId> objects) {
  for (const ObjectId& object : objects)
    if (!epoch_->ended) (void)co_await awaitVote(object);
  ++epoch_->workersVoted;
}

// For the removal of an object whose vote has failed: a further vote could write it again. No vote
// starts while the result lives.
Task<std::shared_ptr<void>> Head::excludeVotes(ObjectId object) {
  for (Backoff backoff(member_.reactor); !epoch_->ended; co_await backoff.wait()) {
    const auto found = open_.find(object);
    if (found == open_.end() || !found->second.doubtful) break;
    if (std::exchange(found->second.reconciling, true)) continue;
    co_return std::shared_ptr<void>(nullptr, [&open = found->second](void*) {
      open.reconciling = false;
      open.error = 0;
    });
  }
  co_return nullptr;
}

// An activation makes the syncing members incomplete. A head that serves alone would then have no
// witness, so all workers vote first.
void Head::requestActivation() {
  if (epoch_->serving > 1 || !epoch_->hasSyncing() || epoch_->workersVoted == member_.share.count)
    member_.board.report(*epoch_, ChainReport::Kind::kActivate);
}

}  // namespace trainfs::oss
