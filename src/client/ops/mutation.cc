#include "client/ops/mutation.h"

#include <sys/stat.h>

#include <atomic>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "client/dirops/async_dirops.h"
#include "client/ops/entry_change.h"
#include "client/ops/local_change.h"
#include "client/ops/loss_checks.h"

namespace trainfs::client::ops {

namespace {

// The directories that gain or lose an entry.
std::vector<InodeId> directoriesOf(const Operation& operation) {
  return footprintOf(operation).directories();
}

// Brings a mutation's outcome into the cached directories, the entry table and the loss ledger.
// Create it just before the mutation is queued or sent. Without finish(), the entries are unknown.
class MutationEffects {
 public:
  MutationEffects(Inodes& inodes, const Operation& op)
      : inodes_(inodes), entries_(inodes, op), repairs_(watchRepairs(inodes.lossLedger(), op)) {}

  // Moves the directories out of `outcome`.
  void finish(Result<Outcome>& outcome, const std::vector<InodeId>& directories, Instant askedAt) {
    const auto nodes = outcome ? std::move(outcome->directories) : std::vector<Node>();
    inodes_.takeDirectories(directories, nodes, askedAt);
    entries_.finish(outcome ? &*outcome : nullptr);
    if (outcome && repairs_) repairs_(*outcome);
  }

 private:
  Inodes& inodes_;
  EntryChange entries_;
  const std::function<void(const Outcome&)> repairs_;
};

// The entries that it changes, and their inodes as far as the entry table has them.
Subjects subjectsOf(Inodes& inodes, const Operation& operation) {
  using enum Subject::Part;
  const Footprint footprint = footprintOf(operation);
  Subjects subjects;
  for (const auto& entry : footprint.entries()) {
    if (entry.name().empty()) continue;
    subjects.push_back({kEntry, entry.directory, entry.name()});
    const auto found = inodes.entries().find({entry.directory, entry.name()});
    if (found && found->target.inode != kNoInode)
      subjects.push_back({kAttributes, found->target.inode});
  }
  const auto part = footprint.hasAny(Footprint::kLayout) ? kData : kAttributes;
  if (footprint.namesInode()) subjects.push_back({part, footprint.inode()});
  return subjects;
}

// A new entry inherits from its directory, and whether a directory can go depends on its entries.
Subjects neededFor(const Subjects& changed) {
  using enum Subject::Part;
  Subjects needed = changed;
  for (const auto& subject : changed) {
    needed.push_back({kAttributes, subject.inode});
    if (subject.part == kAttributes) needed.push_back({kAnyEntry, subject.inode});
  }
  return needed;
}

// Caches must not answer for what may change at any moment.
void abandon(Client& client, const Subjects& changed) {
  client.abandonedChanges().add(changed);
  if (!changed.empty() && changed.front().part == Subject::Part::kData)
    client.inodes().forgetState(changed.front().inode);
}

// The queued changes in its directories may still be lost, and the mutation must then fail.
Task<Result<Outcome>> sendAfterQueue(CallContext& call, Identity&& identity, Operation&& op,
                                     const std::vector<InodeId>& directories) {
  MdsClient& mds = call.client().mds();
  noteSynchronous(call.client(), identity, op);
  if (AsyncDirops* dirops = mds.asyncDirops())
    co_await awaitCallback(
        [&](auto done) { dirops->queue().afterInodes(directories, std::move(done)); });
  if (const Status whole = checkChangeIn(call, directories); !whole) co_return whole.error();
  if (const Status whole = co_await checkRemoval(call, op); !whole) co_return whole.error();
  co_return co_await awaitCallback<Result<Outcome>>(
      [&](auto done) { mds.execute(std::move(identity), std::move(op), std::move(done)); });
}

}  // namespace

Subject subjectOf(const SetAttrOp& op) {
  const bool ordersData = (op.mask & (kSetSizeOrMtime | kSetFlags)) != 0;
  return {ordersData ? Subject::Part::kData : Subject::Part::kAttributes, op.inode};
}

struct InDoubt::State {
  // The mutation ends and the caller gives up in either order. The second event settles it.
  void arrive() {
    if (arrived.test_and_set()) client.abandonedChanges().settled(changed);
  }

  Client& client;
  Subjects changed;
  std::atomic_flag arrived = {};
};

Task<Result<InDoubt>> InDoubt::begin(CallPtr call, Subjects changed) {
  auto& abandoned = call->client().abandonedChanges();
  if (const Subjects needed = neededFor(changed); abandoned.concerns(needed))
    co_await awaitCallback([&](auto done) { abandoned.after(needed, std::move(done)); });
  auto state = std::make_shared<State>(call->client(), std::move(changed));
  const bool wanted = call->onGiveUp([state] {
    abandon(state->client, state->changed);
    state->arrive();
  });
  if (!wanted) co_return Errno(EINTR);
  co_return InDoubt(std::move(state));
}

InDoubt::~InDoubt() {
  if (state_) state_->arrive();
}

// A caller that gave up has released the kernel's lock on the directory, so the upper cache may
// have looked the name up before the mutation took effect.
Mutation::~Mutation() {
  if (isLate_) call_->client().forgetLateMutation();
}

Task<Status> Mutation::begin(const Operation& op) {
  auto begun = co_await InDoubt::begin(call_, subjectsOf(call_->client().inodes(), op));
  if (!begun) co_return begun.error();
  inDoubt_.emplace(*std::move(begun));
  co_return Done{};
}

std::optional<Result<Outcome>> Mutation::runLocally(
    const Operation& op, Instant askedAt, const std::function<std::optional<Outcome>()>& queue) {
  const auto directories = directoriesOf(op);
  if (const Status whole = checkMutation(*call_, op, directories); !whole) return whole.error();
  MutationEffects effects(call_->client().inodes(), op);
  auto queued = queue();
  if (!queued) return std::nullopt;
  Result<Outcome> outcome = *std::move(queued);
  isLate_ = call_->hasGivenUp();
  effects.finish(outcome, directories, askedAt);
  return outcome;
}

Task<Result<Outcome>> Mutation::execute(Identity identity, Operation op) {
  auto& client = call_->client();
  if (const Status begun = co_await begin(op); !begun) co_return begun.error();
  co_await awaitCallback(
      [&](auto done) { prepareLocalChange(client, identity, op, std::move(done)); });

  const auto directories = directoriesOf(op);
  if (const Status whole = checkMutation(*call_, op, directories); !whole) co_return whole.error();
  const Instant askedAt = client.inodes().now();
  auto local = LocalChange::plan(client, identity, op);
  MutationEffects effects(client.inodes(), op);

  Result<Outcome> outcome = Errno(EIO);
  if (auto queued = local ? local->run() : std::nullopt) outcome = *std::move(queued);
  if (!outcome)
    outcome = co_await sendAfterQueue(*call_, std::move(identity), std::move(op), directories);

  isLate_ = call_->hasGivenUp() && outcome.ok();
  effects.finish(outcome, directories, askedAt);
  co_return outcome;
}

Task<Result<Outcome>> Mutation::create(CreateOp op) {
  op.umask = call_->umask();
  auto identity = (op.mode & S_ISGID) != 0 ? call_->identityWithGroups() : call_->identity();
  auto outcome = co_await execute(std::move(identity), std::move(op));
  if (outcome && !outcome->node) co_return Errno(EIO);
  co_return outcome;
}

}  // namespace trainfs::client::ops
