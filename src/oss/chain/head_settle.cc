// Open objects: ending the doubt about them after peering, and settling them when they are idle.
#include <algorithm>
#include <cerrno>
#include <utility>

#include "oss/chain/head.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr uint32_t kSettlingPerChainMax = 128;
constexpr std::chrono::seconds kPostponeFor{1};

// Whether most of the serving members agree on a digest that the head does not have.
bool isOutvoted(std::span<const PeerReply> serving) {
  return std::ranges::any_of(serving, [&](const PeerReply& one) {
    const size_t votes = std::ranges::count_if(serving, [&](const PeerReply& other) {
      return other.error == 0 && other.value == one.value;
    });
    return one.value != serving[0].value && 2 * votes > serving.size();
  });
}

}  // namespace

Head::Open& Head::track(const ObjectId& object) {
  const auto [entry, added] = open_.try_emplace(object);
  Open& open = entry->second;
  open.changed = std::chrono::steady_clock::now();
  if (added) {
    ++member_.openObjects;
    ++member_.board.statistics.openObjects;
    open.inQueue = queue_.insert(queue_.end(), object);
  } else if (open.inQueue) {
    queue_.splice(queue_.end(), queue_, *open.inQueue);
  }
  return open;
}

void Head::doubt(const ObjectId& object) {
  track(object).doubtful = true;
}

void Head::tick() {
  const auto isDoubtful = [](const auto& open) { return open.second.doubtful; };
  if (peered_ && member_.reliesOnDisk(epoch_->row.id) && std::ranges::none_of(open_, isDoubtful))
    member_.noteCompared(epoch_->row.id);
  idleUpTo_ = std::chrono::steady_clock::now() - member_.limits.settleAfter;
  startSettling();
}

void Head::startSettling() {
  const auto now = std::chrono::steady_clock::now();
  while (peered_ && !epoch_->ended && settling_ < kSettlingPerChainMax && !queue_.empty()) {
    const ObjectId object = queue_.front();
    Open& open = open_.at(object);
    const bool crowded = member_.openObjects >= member_.limits.openObjects / 2 && open.error == 0;
    if (!crowded && open.changed > idleUpTo_) break;
    if (open.postponed && now - open.changed < kPostponeFor) break;
    queue_.pop_front();
    open.inQueue.reset();
    ++settling_;
    member_.start(settleInBackground(shared_from_this(), object));
  }
}

Task<> Head::settleInBackground(Self self, ObjectId object) {
  co_await member_.reactor.operate(io_uring_prep_nop);  // leaves the stack of startSettling()
  co_await member_.settling.acquire();
  const Status status = epoch_->ended ? Status(Errno(ESTALE)) : co_await settle(object);
  member_.settling.release();
  --settling_;
  // A change may have opened the object again since.
  if (const auto found = open_.find(object);
      found != open_.end() && !found->second.inQueue && !status) {
    found->second.changed = std::chrono::steady_clock::now();
    found->second.inQueue = queue_.insert(queue_.end(), object);
    if (status.error() != Errno(EAGAIN)) found->second.error = status.error().code();
  }
  startSettling();
}

Task<Status> Head::settle(ObjectId object) {
  Open& open = open_.at(object);
  open.postponed = staysTied(open);
  // Objects that no request needs wait for a witness as long as it takes.
  if (open.doubtful && !epoch_->hasSyncing() && expectsWitness())
    open.postponed = co_await hasUnproven(object);
  if (open.reconciling || open.postponed) co_return Errno(EAGAIN);
  if (open.doubtful) co_await endDoubt(shared_from_this(), object);
  if (open.doubtful) co_return Errno(open.tied ? EAGAIN : open.error);
  std::vector<size_t> differing;
  if (auto status = co_await settleEqual(object, differing); !status || differing.empty())
    co_return status;
  for (const size_t position : differing) {
    if (position < epoch_->serving) {
      ++member_.board.statistics.mismatches;
      spdlog::warn("{}: chain {}: object {} differs on OST {}; copying it from the head",
                   member_.name, chainName(epoch_->row.id), objectIdHex(object),
                   epoch_->path[position]);
    }
    Copy copy{.object = object, .position = position};
    if (position >= epoch_->serving) copy.flags = kPeerResyncs;
    if (auto status = co_await reconcile(copy); !status) co_return status;
  }
  differing.clear();
  if (auto status = co_await settleEqual(object, differing); !status || differing.empty())
    co_return status;
  co_return Errno(EIO);
}

// Settles the object unless some members differ from the head, which it lists.
Task<Status> Head::settleEqual(ObjectId object, std::vector<size_t>& differing) {
  const auto order = co_await lock(object, Mode::kSync, {});
  const PeerRequest digest{.op = PeerOp::kDigest, .flags = kPeerReconciles, .object = object};
  const auto replies = co_await askFirst(epoch_->path.size(), digest);
  if (epoch_->ended) co_return Errno(ESTALE);
  if (replies[0].error != 0)
    co_return Errno(co_await member_.giveUp(*epoch_, object, replies[0].error));
  // All got the same changes, so a partly written block was corrupted before it had a checksum.
  if (isOutvoted(std::span(replies).first(epoch_->serving))) {
    ++member_.board.statistics.mismatches;
    co_return Errno(co_await member_.giveUp(*epoch_, object, EBADMSG));
  }
  for (size_t position = 1; position < replies.size(); ++position)
    if (replies[position].error != 0 || replies[position].value != replies[0].value)
      differing.push_back(position);
  if (!differing.empty()) co_return Done{};
  const PeerRequest request{.op = PeerOp::kSettle, .object = object};
  if (const int error = (co_await applyOnAll(request)).error) co_return Errno(error);
  open_.erase(object);
  --member_.openObjects;
  --member_.board.statistics.openObjects;
  co_return Done{};
}

// After a crash, a file that the disk has cut or rolled back looks like a change that was in
// flight. Every serving member has all acknowledged changes, so the head loses nothing if it
// resigns.
Task<Status> Head::yieldToMajority(ObjectId object) {
  if (!member_.reliesOnDisk(epoch_->row.id) || epoch_->serving < 3) co_return Done{};
  const PeerRequest digest{.op = PeerOp::kDigest, .flags = kPeerReconciles, .object = object};
  const auto replies = co_await askFirst(epoch_->serving, digest);
  if (epoch_->ended) co_return Errno(ESTALE);
  if (!isOutvoted(replies)) co_return Done{};
  spdlog::warn(
      "{}: chain {}: object {} differs from the other copies after a crash; leaving the "
      "chain to be resynced",
      member_.name, chainName(epoch_->row.id), objectIdHex(object));
  member_.board.resign(*epoch_);
  co_return Errno(ESTALE);
}

// Makes the serving members equal to the head, durably. The syncing ones are left to the resync.
Task<> Head::endDoubt(Self self, ObjectId object) {
  open_.at(object).reconciling = true;
  Status status = Errno(ESTALE);
  {
    const LocalChange running(*epoch_);
    if (!epoch_->ended) status = co_await member_.marks.open(epoch_->row.id, object);
  }
  if (!status) status = Errno(co_await member_.giveUp(*epoch_, object, status.error().code()));
  bool tied = false;
  if (status) {
    status = co_await vote(object);
    tied = status.errnoOrZero() == EAGAIN;
    if (!status && !tied)
      status = Errno(co_await member_.giveUp(*epoch_, object, status.error().code()));
  }
  if (epoch_->ended) status = Errno(ESTALE);
  if (status) status = co_await yieldToMajority(object);
  for (size_t position = 1; status && position < epoch_->serving; ++position) {
    Copy copy{.object = object, .position = position};
    status = co_await reconcile(copy);
  }
  if (status) {
    // Also when it serves alone, so that no later vote takes back what clients read from now on.
    // Its failure then does not stop reads.
    const PeerRequest sync{.op = PeerOp::kSync, .object = object};
    int error = (co_await ask(0, sync)).error;
    if (error == 0) error = (co_await member_.store.setProven(object)).errnoOrZero();
    if (error != 0 && epoch_->serving > 1)
      status = Errno(co_await member_.giveUp(*epoch_, object, error));
  }
  Open& open = open_.at(object);
  open.reconciling = false;
  open.doubtful = !status;
  open.tied = tied;
  open.error = tied ? 0 : status.errnoOrZero();
}

}  // namespace trainfs::oss
