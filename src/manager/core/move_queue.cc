#include "manager/core/move_queue.h"

#include <utility>

#include "manager/core/movers.h"

namespace trainfs::manager {
namespace {

constexpr Milliseconds kQueueWaitStep{200};
constexpr size_t kPendingMovesMax = 2048;

}  // namespace

MoveQueue::MoveQueue(Movers& movers, std::string policy, const StopSignal& stop,
                     std::function<void()> onWait)
    : movers_(movers),
      policy_(std::move(policy)),
      stop_(stop),
      onWait_(std::move(onWait)),
      owner_(std::make_shared<MoveOwner>(policy_)) {}

MoveQueue::~MoveQueue() {
  movers_.cancel(*owner_);
}

void MoveQueue::learnChains(const ClusterMap& map) {
  ChainMembers chains;
  for (const ChainRow& row : map.chains) chains[row.id.value] = row.path();
  chains_ = std::make_shared<const ChainMembers>(std::move(chains));
}

bool MoveQueue::isFull() const {
  const auto movers = movers_.count();
  return pending() >= (movers ? 2 * size_t{*movers} : kPendingMovesMax);
}

Offer MoveQueue::offer(const Layout& source, uint64_t sizeBytes) {
  if (isFull()) return Offer::kWait;
  if (movers_.count()) return Offer::kSubmit;
  return backlog_.offer(readSharesOf(source, sizeBytes, *chains_));
}

bool MoveQueue::takesMore(uint32_t target) const {
  return movers_.count() || backlog_.takesMore(target);
}

bool MoveQueue::submit(client::MoveRequest request, const Layout& source, uint64_t sizeBytes,
                       Done done) {
  while (isFull() && !stop_.isRaised()) wait(kQueueWaitStep);
  if (stop_.isRaised()) return false;
  const MoveLoad load{readSharesOf(source, sizeBytes, *chains_),
                      writeSharesOf(request.target, sizeBytes, *chains_)};
  backlog_.add(load);
  pending_.emplace(++tickets_, Pending{load, std::move(done)});
  movers_.enqueue({owner_, tickets_, std::move(request), load, chains_});
  return true;
}

void MoveQueue::wait(Milliseconds timeout) {
  const auto deadline = Clock::now() + timeout;
  MoveOwner::Finished finished;
  do {
    onWait_();
    finished = movers_.takeFinished(*owner_, std::min(timeout, kQueueWaitStep));
  } while (finished.empty() && !stop_.isRaised() && Clock::now() < deadline);
  for (const auto& [ticket, result] : finished) {
    const auto entry = pending_.extract(ticket);
    backlog_.remove(entry.mapped().load);
    if (entry.mapped().done) entry.mapped().done(result);
  }
}

bool MoveQueue::finish() {
  while (pending() != 0 && !stop_.isRaised()) wait(kQueueWaitStep);
  return !stop_.isRaised();
}

void MoveQueue::dropQueued() {
  movers_.dropQueued(*owner_);
}

void MoveQueue::cancel() {
  movers_.cancel(*owner_);
  owner_ = std::make_shared<MoveOwner>(policy_);
  pending_.clear();
  backlog_ = {};
}

size_t MoveQueue::pending() const {
  return pending_.size();
}

uint64_t MoveQueue::bytesInFlight() const {
  return owner_->bytesInFlight;
}

}  // namespace trainfs::manager
