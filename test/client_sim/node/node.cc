#include "client_sim/node/node.h"

#include "client/dirops/async_dirops.h"
#include "client/restart/handover.h"
#include "client/restart/takeover.h"
#include "client/unmount.h"
#include "client_sim/node/kernel.h"

namespace trainfs::client_sim {

Node::Node(Cluster& cluster, int index, Daemon::Mode mode)
    : cluster_(cluster), index_(index), mode_(mode) {}

bool Node::hasQueuedChanges() {
  return !daemon_->client().mds().asyncDirops()->queue().isEmpty();
}

std::vector<BatchedChange> Node::queuedChanges() {
  return daemon_->client().mds().asyncDirops()->queue().mutations();
}

bool Node::hasBufferedWrites() {
  return !daemon_->client().files().writeBack().isEmpty();
}

void Node::startDaemon(Daemon* predecessor) {
  daemon_ =
      &Daemon::create(*facts_, machine, mode_, predecessor, [this] { kernel_->checkClient(); });
  daemon_->client().lostChanges().setProcessList(
      [this] { return std::vector(processes.begin(), processes.end()); });
  if (chance(25)) daemon_->client().readAhead().setWindow(4 * kMiB, kGiB);
  kernel_->attach(*daemon_);
}

void Node::mount() {
  trace("n%d: mount in mode %d", index_, static_cast<int>(mode_));
  facts_ = new MountFacts{cluster_, index_};
  kernel_ = new Kernel(machine, index_);
  startDaemon(nullptr);
  daemon_->client().start(*kernel_);
  waitUntil("a session", [this] { return facts_->sessions[0].id.value != 0; });
  kernel_->state = Kernel::State::kServing;
  admitsUsers = true;
}

void Node::unmount(const std::function<void(bool)>& judge) {
  kernel_->awaitClient();
  trace("n%d: unmount", index_);
  kernel_->state = Kernel::State::kGone;
  client::Client& client = daemon_->client();
  bool isDone = false;
  drain(client, [&] { isDone = true; });
  waitUntil("an unmount", [&] { return isDone; });
  judge(client.inodes().lossLedger().takeUnreported().empty());
  // The machine may be switched off now. Otherwise it does what endSessions() does.
  if (chance(3)) return daemon_->exit(false);
  isDone = false;
  client.mds().asyncDirops()->close([&] { isDone = true; });
  waitUntil("the last reports", [&] { return isDone && client.inodes().unreported().empty(); });
  if (!client.mds().end(std::chrono::duration_cast<std::chrono::milliseconds>(kHangTime)))
    fail("hang: the sessions of n%d do not end", index_);
  daemon_->exit(true);
}

void Node::takeOver(bool keepsCaches) {
  trace("n%d: takeover", index_);
  facts_->hasRestarted = true;
  startDaemon(daemon_);
  client::Takeover takeover(daemon_->client(), keepsCaches);
  for (Handle& handle : kernel_->handles)
    handle.file = takeover.inheritHandle(handle.file.inode->id, handle.flags, handle.lossMark, 0);
  daemon_->client().start(*kernel_);
  takeover.finish({});
  kernel_->answerInherited();
  kernel_->state = Kernel::State::kServing;
}

void Node::crashClient() {
  if (kernel_->state != Kernel::State::kServing) return;
  count("client-crash");
  facts_->crashedAt = moment();
  daemon_->exit(true);
  kernel_->state = Kernel::State::kPaused;
  kernel_->failRequests(EIO);
  after(chance(85) ? upTo(50ms) : upTo(2 * kClientTerm), machine, [this] { takeOver(false); });
}

void Node::restartClient() {
  if (kernel_->state != Kernel::State::kServing) return;
  kernel_->state = Kernel::State::kPaused;
  client::Client& client = daemon_->client();
  for (int attempt = 0; attempt < 10; ++attempt) {
    flushForHandover(client);
    kernel_->interruptSharedReads();
    resume(thisFiber(), machine, 10ms);
    suspend();
    if (!kernel_->isIdle() || !unfinishedWork(client).empty()) continue;
    count("client-restart");
    for (Handle& handle : kernel_->handles) handle.lossMark = *handle.file.losses;
    const bool keepsCaches = handOver(client);
    daemon_->exit(true);
    return takeOver(keepsCaches);
  }
  kernel_->state = Kernel::State::kServing;
}

void Node::cutPower() {
  if (kernel_->state != Kernel::State::kServing || !std::exchange(admitsUsers, false)) return;
  count("power-cut");
  facts_->troubleAt = kNever;
  daemon_->exit(false);
  kernel_->state = Kernel::State::kGone;
  kernel_->failRequests(EINTR);
  spawn(machine, [this] {
    waitUntil("the end of all processes", [this] { return users == 0; });
    mount();
  });
}

void Node::resetConnections() {
  count("connection-reset");
  daemon_->resetConnections();
}

}  // namespace trainfs::client_sim
