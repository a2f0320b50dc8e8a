// What an OST does with its replicas without a request: it erases the marks that are no longer
// needed, checks damaged replicas, and deletes those of the chains that it has left.
// docs/design/replication.md#former-members.
#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/task.h"
#include "oss/chain/marks.h"
#include "oss/chain/member.h"
#include "oss/chain/peer_message.h"
#include "oss/chain/peer_queries.h"
#include "oss/chain/replicas.h"
#include "oss/store/chain_board.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/object_id.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

namespace {

constexpr uint32_t kDestroyingMax = 16;
// Of one check of a replica. Its further blocks wait for a read, or for the scrubber.
constexpr uint32_t kUnrepairedBlocksMax = 64;
// After a check that leaves damage, the next one waits this many times as long as it took.
constexpr int kCheckPauseFactor = 4;

// Of two pages. Nothing stands for the end of all objects.
std::optional<ObjectId> earlierEnd(std::optional<ObjectId> one, std::optional<ObjectId> other) {
  if (one && other) return std::min(*one, *other);
  return one ? one : other;
}

std::vector<PeerQueries::Call> callsToServing(const ChainEpoch& epoch, const PeerRequest& request) {
  std::vector<PeerQueries::Call> calls;
  calls.reserve(epoch.serving);
  for (size_t position = 0; position < epoch.serving; ++position)
    calls.push_back({.ost = epoch.path[position], .request = request});
  return calls;
}

}  // namespace

// ---- marks ----

// When all members serve, nothing is owed. A former member deletes its replicas too.
Task<> Replicas::cleanUp(ChainEpochPtr epoch) {
  for (Backoff backoff(member_.reactor); !epoch->isQuiet() && !epoch->ended;)
    co_await backoff.wait();
  while (!epoch->ended && !co_await eraseCursors(*epoch))
    co_await sleepIn(member_.reactor, *epoch, std::chrono::seconds(10));
  co_await eraseMarks(*epoch, Mark::kOwed);
  if (!epoch->isFormer) co_return;
  if (member_.index.hasLostRecords() && epoch->row.isRedundant()) co_await restoreMarks(*epoch);
  for (std::chrono::seconds pause{1}; !epoch->ended;
       pause = std::min(2 * pause, kReleaseRetryPauseMax)) {
    const Status deleted = co_await deleteReplicas(*epoch);
    co_await eraseMarks(*epoch, Mark::kOpen);
    co_await eraseMarks(*epoch, Mark::kDamaged);
    if (epoch->ended) break;
    if (deleted) {
      keeping_.erase(epoch->row.id);
      co_await eraseServedMark(*epoch);
      break;
    }
    if (keeping_.try_emplace(epoch->row.id, false).second)
      spdlog::info("{}: chain {}: keeping replicas until the members confirm their copies",
                   member_.name, chainName(epoch->row.id));
    if (!epoch->row.isRedundant()) break;  // only a later epoch changes that
    co_await sleepIn(member_.reactor, *epoch, pause);
  }
}

// A cursor must not outlive the owed marks or the replicas that it relies on.
Task<Status> Replicas::eraseCursors(ChainEpoch& epoch) {
  const LocalChange running(epoch);
  if (epoch.ended) co_return Errno(ESTALE);
  co_return co_await member_.marks.eraseCursors(epoch.row.id);
}

Task<> Replicas::eraseMarks(ChainEpoch& epoch, Mark mark) {
  for (std::optional<ObjectId> after = ObjectId{}; after && !epoch.ended;)
    if (!co_await erasePage(epoch, mark, after))
      co_await sleepIn(member_.reactor, epoch, std::chrono::seconds(10));
}

Task<Status> Replicas::erasePage(ChainEpoch& epoch, Mark mark, std::optional<ObjectId>& after) {
  const LocalChange running(epoch);
  auto page = member_.marks.list(mark, epoch.row.id, after.value_or(ObjectId{}), member_.share);
  if (!page) co_return page.error();
  // These describe the replica, so they stay as long as it does.
  if (mark == Mark::kOpen || mark == Mark::kDamaged)
    std::erase_if(page->objects, [&](const ObjectId& object) {
      const auto stays = member_.marks.has(Mark::kObject, epoch.row.id, object);
      return !stays || *stays;
    });
  if (epoch.ended) co_return Errno(ESTALE);
  const Status status = co_await member_.marks.erase(mark, epoch.row.id, page->objects);
  if (status) after = page->last;
  co_return status;
}

// ---- a former member ----

// One page of the marks of all serving members.
struct Replicas::MemberMarks {
  std::map<ObjectId, uint32_t> members;  // how many have the mark
  std::optional<ObjectId> last;          // the counts are complete up to here; none: to the end

  uint32_t count(const ObjectId& object) const {
    const auto found = members.find(object);
    return found == members.end() ? 0 : found->second;
  }
};

// In a chain that lacks copies, the only member that knows of some damage may be absent.
Task<Result<Replicas::MemberMarks>> Replicas::listOnMembers(ChainEpoch& epoch, Mark mark,
                                                            ObjectId after) {
  if (!epoch.row.isRedundant()) co_return Errno(EAGAIN);
  const bool ofDamage = mark == Mark::kDamaged;
  const std::array<uint64_t, 3> words{static_cast<uint64_t>(ofDamage ? Mark::kOwed : mark),
                                      member_.share.number, member_.share.count};
  const PeerRequest request{.op = PeerOp::kList,
                            .flags = ofDamage ? kPeerReleases : uint8_t{0},
                            .object = after,
                            .words = words};
  const auto replies = co_await member_.queries.askAll(epoch, callsToServing(epoch, request));
  MemberMarks marks;
  for (const PeerReply& reply : replies) {
    if (reply.error != 0) co_return Errno(EAGAIN);
    if (ofDamage && !reply.isDamaged()) continue;  // an older OSS, which records no damage
    const ChainMarks::Page page = pageOfReply(reply);
    if (page.last && *page.last <= after) co_return Errno(EAGAIN);
    for (const ObjectId& object : page.objects) ++marks.members[object];
    marks.last = earlierEnd(marks.last, page.last);
  }
  co_return marks;
}

// No resync restores the marks that the index of a former member has lost. Its replicas would stay
// for ever, and pass for single copies. An object that a member lists belongs to no other chain.
Task<> Replicas::restoreMarks(ChainEpoch& epoch) {
  if (!epoch.ended) keeping_.try_emplace(epoch.row.id, false);  // the scrubber then skips them
  std::chrono::seconds pause{1};
  for (std::optional<ObjectId> after = ObjectId{}; after && !epoch.ended;) {
    if (co_await restorePage(epoch, after)) continue;
    co_await sleepIn(member_.reactor, epoch, pause);
    pause = std::min(2 * pause, kReleaseRetryPauseMax);
  }
  ++epoch.workersMarked;
}

Task<Status> Replicas::restorePage(ChainEpoch& epoch, std::optional<ObjectId>& after) {
  const auto present = co_await listOnMembers(epoch, Mark::kObject, after.value_or(ObjectId{}));
  if (!present) co_return present.error();
  const LocalChange running(epoch);
  if (epoch.ended) co_return Errno(ESTALE);
  std::vector<ObjectId> objects;
  for (const auto& [object, members] : present->members)
    // One member's corrupt mark must not claim a single copy.
    if (members == epoch.serving && member_.store.hasRecord(object)) objects.push_back(object);
  const Status added = co_await member_.marks.add(Mark::kObject, epoch.row.id, objects);
  if (added) after = present->last;
  co_return added;
}

// False also if this OST cannot load its own replica.
Task<Result<bool>> Replicas::equalsMembers(ChainEpoch& epoch, ObjectId object) {
  PeerReply own;
  if (!co_await member_.digest(object, own)) co_return false;
  const PeerRequest request{.op = PeerOp::kDigest, .object = object};
  const auto replies = co_await member_.queries.askAll(epoch, callsToServing(epoch, request));
  if (std::ranges::any_of(replies, &PeerReply::error)) co_return Errno(EAGAIN);
  co_return std::ranges::all_of(replies,
                                [&](const PeerReply& reply) { return reply.value == own.value; });
}

// Only a copy on every serving member allows a deletion. An object that they lack has usually been
// removed, but they may have lost it. Under another chain verifier, their copy may also be older
// than this one, or have been created again by a write: the chain may have been forced.
Task<Status> Replicas::releasePage(ChainEpoch& epoch, std::optional<ObjectId>& after,
                                   bool& keepsSome) {
  const ChainId chain = epoch.row.id;
  const ObjectId from = after.value_or(ObjectId{});
  const auto own = member_.marks.list(Mark::kObject, chain, from, member_.share);
  if (!own) co_return own.error();
  after = own->last;
  if (own->objects.empty()) co_return Done{};
  const auto damaged = co_await listOnMembers(epoch, Mark::kDamaged, from);
  if (!damaged) co_return damaged.error();
  const auto present = co_await listOnMembers(epoch, Mark::kObject, from);
  if (!present) co_return present.error();
  after = earlierEnd(after, earlierEnd(damaged->last, present->last));
  const bool mayBeForced = !member_.marks.hasServedUnder(chain, epoch.row.verifier);
  std::vector<ObjectId> confirmed, unconfirmed;
  for (const ObjectId& object : own->objects) {
    if (after && object > *after) break;
    if (epoch.ended) co_return Errno(ESTALE);
    if (damaged->count(object) != 0) {
      keepsSome = true;
      if (!std::exchange(keeping_[chain], true))
        spdlog::warn(
            "{}: chain {}: keeping object {}, and perhaps others, because the members cannot read "
            "all of it; do not erase this OST until `tfs scrub start --wait` and `tfs fsck` "
            "succeed",
            member_.name, chainName(chain), objectIdHex(object));
      continue;
    }
    Result<bool> isConfirmed = present->count(object) == epoch.serving;
    if (*isConfirmed && mayBeForced) isConfirmed = co_await equalsMembers(epoch, object);
    if (isConfirmed)
      (*isConfirmed ? confirmed : unconfirmed).push_back(object);
    else
      keepsSome = true;
  }
  // This comes first, because a full disk has no space for the links.
  const Status deleted = co_await destroyReplicas(epoch, std::move(confirmed), Disposal::kDelete);
  if (!deleted) co_return deleted;
  if (!co_await destroyReplicas(epoch, std::move(unconfirmed), Disposal::kSetAside))
    keepsSome = true;
  co_return Done{};
}

// EAGAIN: some replicas stay, and the caller tries again.
Task<Status> Replicas::deleteReplicas(ChainEpoch& epoch) {
  bool keepsSome = false;
  for (std::optional<ObjectId> after = ObjectId{}; after;)
    if (auto status = co_await releasePage(epoch, after, keepsSome); !status) co_return status;
  co_return keepsSome ? Status(Errno(EAGAIN)) : Status(Done{});
}

// The replicas of all workers need the mark, so the worker that finishes last erases it. A mark
// that stays does no harm.
Task<> Replicas::eraseServedMark(ChainEpoch& epoch) {
  const LocalChange running(epoch);
  const auto left = member_.marks.list(Mark::kObject, epoch.row.id, {});
  const auto served = member_.marks.list(Mark::kServed, epoch.row.id, {});
  if (!epoch.ended && left && left->objects.empty() && served)
    (void)co_await member_.marks.erase(Mark::kServed, epoch.row.id, served->objects);
}

// A corrupt mark of a former chain can name the replica of another chain.
Result<bool> Replicas::isInUse(const ObjectId& object) {
  for (const auto& epoch : member_.board.epochs()) {
    if (epoch->isFormer) continue;
    if (auto has = member_.marks.has(Mark::kObject, epoch->row.id, object); !has || *has)
      return has;
  }
  return false;
}

bool Replicas::isLeftOver(const ObjectId& object) {
  refresh();
  const bool isKept = std::ranges::any_of(keeping_, [&](const auto& chain) {
    const auto has = member_.marks.has(Mark::kObject, chain.first, object);
    return has && *has;
  });
  if (!isKept) return false;
  const auto isUsed = isInUse(object);
  return isUsed && !*isUsed;
}

Task<Status> Replicas::destroyReplicas(ChainEpoch& epoch, std::vector<ObjectId> objects,
                                       Disposal disposal) {
  const LocalChange running(epoch);
  if (epoch.ended) co_return Errno(ESTALE);
  if (disposal == Disposal::kSetAside)
    if (auto kept = co_await member_.setAside(epoch, objects); !kept) co_return kept;
  Status status = Done{};
  Permits parallel(member_.reactor, kDestroyingMax);
  for (const auto& object : objects) {
    if (epoch.ended) break;
    const auto isUsed = isInUse(object);
    if (!isUsed) status = isUsed.error();
    if (!isUsed || *isUsed) continue;
    co_await parallel.acquire();
    spawn(destroyReplica(object, status, parallel));
  }
  for (uint32_t i = 0; i < kDestroyingMax; ++i) co_await parallel.acquire();
  if (epoch.ended) co_return Errno(ESTALE);
  if (!status) co_return status;
  co_return co_await member_.marks.erase(Mark::kObject, epoch.row.id, objects);
}

Task<> Replicas::destroyReplica(ObjectId object, Status& status, Permits& parallel) {
  if (auto destroyed = co_await member_.store.destroy(object); !destroyed) status = destroyed;
  parallel.release();
}

// ---- damaged replicas ----

// One chain after the other, of those for which a check is wanted.
Task<> Replicas::checkChains() {
  using Clock = std::chrono::steady_clock;
  isChecking_ = true;
  for (auto& [id, chain] : chains_) {
    const ChainEpochPtr epoch = chain.epoch;
    if (!epoch->serves() || epoch->ended || chain.checksBegun == epoch->checksWanted) continue;
    const Clock::time_point begun = Clock::now();
    if (begun < chain.checkNotBefore || !epoch->isQuiet()) continue;
    chain.checksBegun = epoch->checksWanted;
    if (co_await checkDamaged(*epoch)) continue;
    const Clock::time_point now = Clock::now();
    chain.checkNotBefore = now + (kCheckPauseFactor * (now - begun));
  }
  isChecking_ = false;
}

// True: no replica of this worker is damaged any more.
Task<bool> Replicas::checkDamaged(ChainEpoch& epoch) {
  bool areWhole = true;
  for (std::optional<ObjectId> after = ObjectId{}; after;) {
    const auto page = member_.marks.list(Mark::kDamaged, epoch.row.id, *after, member_.share);
    if (!page) co_return false;
    after = page->last;
    for (const ObjectId& object : page->objects) {
      const bool isWhole = co_await repairWhole(epoch, object);
      const LocalChange running(epoch);
      if (epoch.ended) co_return false;
      Status erased = Errno(EIO);
      if (isWhole) erased = co_await member_.marks.setDamaged(epoch.row.id, object, false);
      areWhole = areWhole && erased.ok();
    }
  }
  co_return areWhole;
}

// True also if the object is gone. A replica that cannot be loaded is left to the scrubber.
Task<bool> Replicas::repairWhole(ChainEpoch& epoch, ObjectId object) {
  uint32_t unrepaired = 0;
  for (uint64_t first = 0; first != ObjectStore::kNoBlock;) {
    const BlockRange window{.first = first, .end = first + kWindowBlocks};
    const auto found = co_await member_.store.checksums(object, window);
    const uint64_t blocks = found ? found->sums.size() : 0;
    co_await sleepIn(member_.reactor, epoch, member_.board.pace(blocks * kBlockBytes));
    // Nothing above may have waited, and other requests need the thread.
    co_await member_.reactor.operate(io_uring_prep_nop);
    if (!found || found->lost) co_return false;
    for (uint64_t block = first; block < first + blocks; ++block) {
      const FileRange range{block * kBlockBytes, kBlockBytes};
      const int error = (co_await member_.repair(epoch, object, range)).errnoOrZero();
      if (error != 0 && (error != EIO || ++unrepaired == kUnrepairedBlocksMax)) co_return false;
    }
    first = found->nextBlock;
  }
  co_return unrepaired == 0;
}

}  // namespace trainfs::oss
