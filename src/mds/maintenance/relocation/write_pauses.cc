#include "mds/maintenance/relocation/write_pauses.h"

#include <random>
#include <utility>

#include "mds/cluster/services/own_commands.h"
#include "mds/coordination/leases/outdated.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kAskAgainAfter = 10 * kj::MILLISECONDS;
constexpr kj::Duration kExpiryTick = 100 * kj::MILLISECONDS;

// A mover can present the number of an earlier leader's pause.
uint64_t randomFirstNumber() {
  return (uint64_t{std::random_device()()} << 31) + 1;
}

}  // namespace

WritePauses::WritePauses(const PolicyParts& parts, LeaseService::Evict evict)
    : parts_(parts), evict_(std::move(evict)), nextNumber_(randomFirstNumber()) {}

kj::Promise<Result<uint64_t>> WritePauses::begin(Request request) {
  const InodeId inode = request.inode;
  end(inode, request.token);
  // The recalls come first, so that a slow reader does not hold up the writers.
  auto claim = std::make_unique<LeaseService::Claim>(parts_.leases, kMdsItself);
  for (;;) {
    co_await whenOver(inode);
    if (has(inode)) continue;
    if (!request.replacesObjects) break;
    if (claim->covers(outdatedByWriting(*parts_.store.snapshot(), inode))) break;
    co_await parts_.leases.recall(*claim);
  }
  if (!areWritersReachable(inode)) co_return Errno(EAGAIN);

  const uint64_t number = nextNumber_++;
  const auto deadline = parts_.timer.now() + kPauseMax;
  Pause& pause =
      pauses_.emplace(inode, Pause{request, number, deadline, std::move(claim)}).first->second;
  auto over = pause.over.wait().then([] { return false; });
  parts_.tasks.add(expire(inode, number));
  const bool stopped = co_await stopWriters(request, number).exclusiveJoin(kj::mv(over));
  if (stopped && find(inode, number) != nullptr) co_return number;
  erase(inode, number);
  co_return Errno(ETIMEDOUT);
}

bool WritePauses::hasLapsed(const Session& session) {
  return session.lastRenewal + parts_.options.clientTerm <= parts_.leases.clock().now();
}

bool WritePauses::areWritersReachable(InodeId inode) {
  if (parts_.store.snapshot()->get(truncationKey(inode))) return false;
  bool all = true;
  for (const SessionId id : writersOf(*parts_.store.snapshot(), inode))
    if (!isReachable(id)) all = false;
  return all;
}

bool WritePauses::isReachable(SessionId id) {
  const auto session = parts_.sessions.find(id);  // none for the mark of a size recovery
  if (session && !session->ending && hasLapsed(*session))
    evict_(session, "it is unresponsive, and holds up the move of a file");
  return session && !session->ending && session->callback != nullptr;
}

// A client that becomes a writer from now on learns of the pause from Node::paused.
kj::Promise<bool> WritePauses::stopWriters(Request request, uint64_t number) {
  std::set<SessionId> stopped;
  for (bool first = true; find(request.inode, number) != nullptr; first = false) {
    auto writers = writersOf(*parts_.store.snapshot(), request.inode);
    std::erase_if(writers, [&](SessionId writer) { return stopped.contains(writer); });
    if (writers.empty()) co_return true;
    if (!first) co_await parts_.timer.afterDelay(kAskAgainAfter);
    if (!areWritersReachable(request.inode)) break;
    auto replies = kj::heapArrayBuilder<kj::Promise<void>>(writers.size());
    for (const SessionId writer : writers) replies.add(stopWriter(request, writer, stopped));
    co_await kj::joinPromises(replies.finish());
  }
  co_return false;
}

kj::Promise<void> WritePauses::stopWriter(Request request, SessionId writer,
                                          std::set<SessionId>& stopped) {
  const auto session = parts_.sessions.find(writer);
  if (!session) return kj::READY_NOW;
  KJ_IF_MAYBE (callback, session->callback) {
    auto call = callback->pauseWritesRequest();
    call.setInode(request.inode.value);
    call.setSync(request.replacesObjects || request.syncs);
    return call.send().then(
        [&stopped, writer](auto&& reply) {
          if (reply.getPaused()) stopped.insert(writer);
        },
        [](kj::Exception&&) {});  // it is asked again, if it is still connected
  }
  return kj::READY_NOW;
}

kj::Promise<void> WritePauses::expire(InodeId inode, uint64_t number) {
  while (const Pause* pause = find(inode, number)) {
    const auto owner = parts_.sessions.find(pause->request.by);
    const bool expired = !owner || owner->ending || hasLapsed(*owner) ||
                         (!pause->request.block && pause->deadline <= parts_.timer.now());
    if (expired && !pause->committing) break;
    co_await parts_.timer.afterDelay(kExpiryTick);
  }
  erase(inode, number);
}

kj::Promise<int> WritePauses::commit(InodeId inode, uint64_t number, Operation op, SessionId by) {
  Pause* pause = find(inode, number);
  if (pause == nullptr || pause->committing) co_return EAGAIN;
  pause->committing = true;
  // If this throws, the outcome is unknown and the server no longer leads. The pause stays.
  const auto outcome = co_await parts_.commands.run(std::move(op), by);
  erase(inode, number);
  co_return outcome.error;
}

void WritePauses::end(InodeId inode, uint64_t token) {
  const auto found = pauses_.find(inode);
  if (found != pauses_.end() && found->second.request.token == token && !found->second.committing)
    erase(inode, found->second.number);
}

bool WritePauses::isCommitting(InodeId inode) const {
  const auto found = pauses_.find(inode);
  return found != pauses_.end() && found->second.committing;
}

kj::Promise<void> WritePauses::whenOver(InodeId inode) {
  const auto found = pauses_.find(inode);
  return found == pauses_.end() ? kj::READY_NOW : found->second.over.wait();
}

WritePauses::Pause* WritePauses::find(InodeId inode, uint64_t number) {
  const auto found = pauses_.find(inode);
  return found != pauses_.end() && found->second.number == number ? &found->second : nullptr;
}

void WritePauses::erase(InodeId inode, uint64_t number) {
  Pause* pause = find(inode, number);
  if (pause == nullptr) return;
  pause->over.notify();
  pauses_.erase(inode);
}

}  // namespace trainfs::mds
