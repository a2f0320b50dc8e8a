#include "client_sim/node/kernel.h"

#include "client/invariants.h"
#include "client/shared_buffers/buffer_fence.h"
#include "lib/cpp/inode_state.h"

namespace trainfs::client_sim {

Request::Request(client::Client& client, const Caller& caller)
    : CallContext(client, {}, 0),
      machine_(caller.node.machine),
      pid_(caller.pid),
      group_(caller.group),
      seesResult_(caller.seesResult) {}

bool Request::finish(int result) {
  if (error) return false;
  error = result;
  if (waiter != nullptr) resume(*waiter, machine_, latency() / 10);
  return true;
}

void Kernel::attach(Daemon& daemon) {
  daemon_ = &daemon;
  invalidations_ = 0;
  recalls_ = 0;
  entries.clear();  // their leases are short
  for (auto& [id, inode] : inodes) inode.ofClient = {};
}

void Kernel::checkClient() {
  const auto require = [this](std::string_view broken, InodeId inode) {
    if (!broken.empty())
      fail("invariant: '%s' does not hold on n%d, inode %lx", std::string(broken).c_str(), node_,
           inode.value);
  };
  require(brokenInvariant(client()), kNoInode);
  for (auto& [id, inode] : inodes) {
    const auto known = inode.ofClient.lock();
    if (!known) continue;
    require(brokenInvariant(*known), id);
    auto& inner = innerState(*known);
    inner.mutex.assertHeld();
    if (inner.lookups != inode.lookups) require("the lookup count is the kernel's", id);
  }
  if (client().statistics().invariantViolations != 0) require("the client finds none", kNoInode);
  for (; recalls_ < client().statistics().recalls; ++recalls_) count("recall");
  if (!requests_.empty() && now() - requests_.front().second > kHangTime)
    fail("hang: a request of process %d on n%d", requests_.front().first->process().id, node_);
}

// ---- requests ----

bool Kernel::awaitClient() {
  while (state == State::kPaused || machine_.stalledUntil > now()) {
    waitUntil("the client", [this] { return state != State::kPaused; });
    resume(thisFiber(), machine_, {});
    suspend();
  }
  machine_.hasRun = true;
  return state == State::kServing;
}

int Kernel::request(Caller& caller, const Handler& handler) {
  if (!awaitClient() || caller.isKilled) return EINTR;
  const auto request = std::make_shared<Request>(client(), caller);
  handler(request);
  if (request->error) return *request->error;
  const auto place = requests_.emplace(requests_.end(), request, now());
  request->waiter = &thisFiber();
  mayKill(caller, request);
  suspend();
  requests_.erase(place);
  return state == State::kGone ? EINTR : *request->error;
}

void Kernel::mayKill(Caller& caller, const RequestPtr& request) {
  if (below(1000) >= caller.killPermille) return;
  after(upTo(chance(80) ? 2ms : 1000ms), daemon_->host(), [this, &caller, request] {
    if (request->error) return;
    count("killed-caller");
    caller.isKilled = true;
    if (request->usesSharedBuffer) count("shared-call-killed");
    entries.clear();  // the reply waits for their leases
    giveUp(request);
  });
}

// As InterruptWatch does.
void Kernel::giveUp(const RequestPtr& request) {
  request->giveUp();
  if (request->lentMemory.expired()) request->finish(EINTR);
  if (!request->error) after(200ms, daemon_->host(), [this, request] { giveUp(request); });
}

void Kernel::interruptSharedReads() {
  for (const auto& [request, begun] : requests_)
    if (&request->client() == &client() && !request->lentMemory.expired()) giveUp(request);
}

void Kernel::answerInherited() {
  for (const auto& [request, begun] : requests_) {
    if (request->error) continue;
    count("shared-call-inherited");
    fence().afterPredecessors([request] { request->finish(EINTR); });
  }
}

int Kernel::change(Caller& caller, std::set<InodeId> changed, const Handler& handler) {
  changed.erase(kNoInode);
  waitUntil("an inode lock", [&] {
    return std::ranges::none_of(changed, [this](InodeId id) { return inodes[id].isLocked; });
  });
  for (const InodeId id : changed) inodes[id].isLocked = true;
  const int error = request(caller, handler);
  for (const InodeId id : changed) {
    inodes[id].isLocked = false;
    dropAttributes(id);
  }
  return error;
}

void Kernel::failRequests(int error) {
  for (const auto& [request, begun] : requests_)
    if (!request->usesSharedBuffer || state == State::kGone) request->finish(error);
}

// ---- caches ----

bool Kernel::mayUseCache(const Caller& caller) {
  return awaitClient() && !caller.isKilled && client().coherence().mayCache();
}

void Kernel::pin(Caller& caller, InodeId inode) {
  ++inodes[inode].pins;
  caller.pinned.push_back(inode);
}

bool Kernel::takeAttributes(const Request& request, client::Inode& inode,
                            const client::Inodes::Taken& taken) {
  Inode& own = inodes[inode.id];
  if (own.attributesDroppedAt > request.begunAt) return false;
  own.attributes.reset();
  const client::Coherence::Answering answering(client().coherence());
  if (client::Client::admitsAttributes(inode, taken, answering)) own.attributes = taken.attributes;
  return own.attributes.has_value();
}

bool Kernel::takeEntry(const Request& request, const client::ops::Entry& entry, bool isChange) {
  Inode& own = inodes[entry.inode->id];
  own.ofClient = entry.inode;
  client().inodes().addLookup(entry.inode);
  const bool isNew = own.lookups++ == 0;
  return (isNew || !isChange) && takeAttributes(request, *entry.inode, entry.taken);
}

void Kernel::dropAttributes(InodeId inode) {
  Inode& own = inodes[inode];
  own.attributes.reset();
  own.attributesDroppedAt = moment();
}

void Kernel::dropPage(InodeId inode) {
  dropAttributes(inode);
  Inode& own = inodes[inode];
  own.page.reset();
  own.pageDroppedAt = moment();
}

void Kernel::forgetSome() {
  for (auto& [id, inode] : inodes) {
    if (inode.lookups == 0 || inode.pins != 0 || chance(50)) continue;
    count("forget");
    trace("n%d: forget %lx", node_, id.value);
    dropPage(id);
    std::erase_if(entries, [&](const auto& each) {
      return each.second.inode == id || each.first.directory == id;
    });
    client().inodes().forget(id, std::exchange(inode.lookups, 0));
  }
}

void Kernel::invalidate(client::Inodes::Stale stale, std::function<void()> done) {
  for (const InodeId id : stale.attributes)
    trace("n%d: invalidate attributes %lx", node_, id.value);
  for (const InodeId id : stale.data) trace("n%d: invalidate data %lx", node_, id.value);
  for (const auto& [id, name] : stale.names)
    trace("n%d: invalidate %lx/%s", node_, id.value, name.c_str());
  ++invalidations_;
  after(latency(), daemon_->host(), [this, stale = std::move(stale), done = std::move(done)] {
    for (const InodeId id : stale.attributes) dropAttributes(id);
    for (const InodeId id : stale.data) dropPage(id);
    if (stale.allNames) entries.clear();
    for (const auto& [directory, name] : stale.names)
      std::erase_if(entries, [&](const auto& each) {
        return each.first.directory == directory && (name.empty() || each.first.name == name);
      });
    --invalidations_;
    done();
  });
}

void Kernel::invalidateAll(std::function<void()> done) {
  trace("n%d: invalidate everything", node_);
  invalidate({.allNames = true}, [this, done = std::move(done)] {
    for (const InodeId id : client().inodes().everyId()) dropPage(id);
    done();
  });
}

}  // namespace trainfs::client_sim
