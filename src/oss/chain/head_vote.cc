// After a crash the head has computed some checksums from whatever its disk held, so they may cover
// corruption. Before it serves or copies such an unproven block, it asks the other members.
#include <algorithm>
#include <array>
#include <cerrno>

#include "oss/chain/head.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

bool hasMissedNoChange(const ChainMember& member) {
  return member.complete && !member.isNew;
}

// How many of the members have this checksum at that index of their reply.
size_t votesFor(const std::map<size_t, PeerReply>& witnesses, size_t index, uint64_t checksum) {
  return std::ranges::count_if(witnesses, [&](const auto& witness) {
    return index < witness.second.words.size() && witness.second.words[index] == checksum;
  });
}

}  // namespace

// After a crash of all members, one serves alone at first and the others follow.
bool Head::expectsWitness() const {
  return epoch_->serving == 1 && !epoch_->activated &&
         std::ranges::any_of(epoch_->row.members, [](const ChainMember& member) {
           return hasMissedNoChange(member) && !member.getsChanges();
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
// If the head itself has lost unsynced writes, the chain has a new verifier and promises none.
Task<Head::Witnesses> Head::askWitnesses(PeerRequest request) {
  Witnesses witnesses;
  for (size_t position = 1; position < epoch_->path.size(); ++position) {
    const bool serves = position < epoch_->serving;
    if (!serves && !hasMissedNoChange(*epoch_->row.find(epoch_->path[position]))) continue;
    auto reply = co_await ask(position, request);
    const bool keptWrites = serves || (reply.flags & kPeerKeptWrites) != 0;
    if (reply.error == 0 && (keptWrites || member_.index.lostUnsynced()))
      witnesses.emplace(position, std::move(reply));
  }
  co_return witnesses;
}

// The object is doubtful, so no request reads or changes it meanwhile.
Task<> Head::vote(ObjectId object) {
  const BlockSet unproven = co_await member_.store.unprovenBlocks(object);
  uint64_t taken = 0;
  for (const BlockRange range : unproven.ranges())
    for (uint64_t first = range.first; first < range.end && !epoch_->ended;)
      first = co_await voteOn(object, {first, std::min(range.end, first + kWindowBlocks)}, taken);
  if (taken > 0)
    spdlog::warn("{}: chain {}: object {}: replaced {} blocks that no other copy confirms",
                 member_.name, chainName(epoch_->row.id), objectIdHex(object), taken);
}

// Returns the next block that may have data. The reconciliation deals with errors.
Task<uint64_t> Head::voteOn(ObjectId object, BlockRange blocks, uint64_t& taken) {
  // Only a window that ends with its chunk lets the store skip holes.
  blocks.end = std::min(blocks.end, (chunkOfBlock(blocks.first) + 1) * kChunkBlocks);
  const PeerRequest request{.op = PeerOp::kChecksums,
                            .flags = kPeerReconciles,
                            .object = object,
                            .offsetBytes = blocks.first,
                            .lengthBytes = blocks.end - blocks.first};
  const auto own = co_await ask(0, request);
  if (own.error != 0) co_return ObjectStore::kNoBlock;
  const Witnesses witnesses = co_await askWitnesses(request);
  for (size_t i = 0; i < own.words.size() && !epoch_->ended; ++i) {
    if (votesFor(witnesses, i, own.words[i]) > 0) continue;
    // Another member's block is either proven, or no worse than the head's.
    std::multimap<size_t, size_t, std::greater<>> byVotes;
    for (const auto& [position, reply] : witnesses)
      if (i < reply.words.size()) byVotes.emplace(votesFor(witnesses, i, reply.words[i]), position);
    if (byVotes.empty() || byVotes.begin()->first < 2) co_await awaitWitness();
    for (const auto& candidate : byVotes) {
      if (!co_await takeBlock(object, blocks.first + i, own.sizeBytes, candidate.second)) continue;
      ++taken;
      break;
    }
  }
  co_return own.value;
}

// The object keeps its size, which may differ from the other member's by a change in flight.
Task<bool> Head::takeBlock(ObjectId object, uint64_t block, uint64_t sizeBytes, size_t position) {
  const PeerRequest fetch{.op = PeerOp::kFetch, .object = object, .offsetBytes = block};
  const auto theirs = co_await ask(position, fetch);
  if (theirs.error != 0 || theirs.data.empty()) co_return false;
  const uint64_t offsetBytes = block * kBlockBytes;
  const auto data =
      std::span(theirs.data).first(std::min<uint64_t>(theirs.data.size(), sizeBytes - offsetBytes));
  const std::array<uint64_t, 1> checksum{blockSum(data.data(), data.size())};
  const PeerRequest write{.op = PeerOp::kWrite,
                          .object = object,
                          .offsetBytes = offsetBytes,
                          .lengthBytes = data.size(),
                          .words = checksum,
                          .data = data};
  co_return (co_await ask(0, write)).error == 0;
}

// A resync must not overwrite the witnesses before the vote.
Task<> Head::awaitVote(ObjectId object) {
  if (!open_.contains(object)) co_return;
  const BlockSet unproven = co_await member_.store.unprovenBlocks(object);
  for (bool waits = !unproven.empty(); waits;)
    waits = (co_await prepare(object, false)).errnoOrZero() == EAGAIN;
}

}  // namespace trainfs::oss
