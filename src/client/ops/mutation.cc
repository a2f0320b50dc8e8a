#include "client/ops/mutation.h"

#include <sys/stat.h>

#include <atomic>
#include <memory>
#include <utility>
#include <vector>

#include "client/dirops/async_dirops.h"
#include "client/ops/entry_change.h"
#include "client/ops/local_change.h"
#include "client/ops/loss_checks.h"
#include "striping/layout_text.h"

namespace trainfs::client::ops {

namespace {

// The directories that gain or lose an entry.
std::vector<InodeId> directoriesOf(const Operation& operation) {
  return std::visit(
      [](auto& op) -> std::vector<InodeId> {
        if constexpr (requires { op.newParent; })
          if (op.newParent != op.parent) return {op.parent, op.newParent};
        if constexpr (requires { op.parent; })
          return {op.parent};
        else
          return {};
      },
      operation);
}

void updateDirectories(Inodes& inodes, const std::vector<InodeId>& directories,
                       Result<Outcome>& outcome, Instant askedAt) {
  auto nodes = outcome ? std::move(outcome->directories) : std::vector<Node>();
  inodes.takeDirectories(directories, nodes, askedAt);
}

// The entries that it changes, and their inodes as far as the entry table has them.
Subjects subjectsOf(Inodes& inodes, const Operation& operation) {
  using enum Subject::Part;
  Subjects subjects;
  auto addEntry = [&](InodeId directory, const std::string& name) {
    if (name.empty()) return;
    subjects.push_back({kEntry, directory, name});
    const auto found = inodes.entries().find({directory, name});
    if (found && found->target.inode != kNoInode)
      subjects.push_back({kAttributes, found->target.inode});
  };
  std::visit(
      [&](auto& op) {
        if constexpr (requires { op.parent; }) addEntry(op.parent, op.name);
        if constexpr (requires { op.newParent; }) addEntry(op.newParent, op.newName);
        if constexpr (requires { op.inode; }) subjects.push_back({kAttributes, op.inode});
      },
      operation);
  const auto* xattr = std::get_if<SetXattrOp>(&operation);
  if (xattr != nullptr && xattr->name == striping::kLayoutXattr) subjects.front().part = kData;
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

struct StartedMutation {
  CallPtr call;
  Identity identity;
  Operation op;
  Answer<Outcome> answer;
};

// The queued changes in its directories may still be lost, and the mutation must then fail.
void sendAfterQueue(StartedMutation mutation) {
  AsyncDirops* dirops = mutation.call->client().mds().asyncDirops();
  auto directories = directoriesOf(mutation.op);
  auto send = [mutation = std::move(mutation), directories]() mutable {
    if (const Status whole = checkChangeIn(*mutation.call, directories); !whole)
      return mutation.answer(whole.error());
    mutation.call->client().mds().execute(std::move(mutation.identity), std::move(mutation.op),
                                          std::move(mutation.answer));
  };
  if (dirops == nullptr) return send();
  dirops->queue().afterInodes(std::move(directories), std::move(send));
}

void carryOut(StartedMutation mutation, const InDoubt& inDoubt) {
  auto& client = mutation.call->client();
  auto directories = directoriesOf(mutation.op);
  if (const Status whole = checkMutation(*mutation.call, mutation.op, directories); !whole)
    return mutation.answer(whole.error());
  const Instant askedAt = client.inodes().now();
  auto local = LocalChange::plan(client, mutation.identity, mutation.op);
  auto entries = std::make_shared<EntryChange>(client.inodes(), mutation.op);
  auto replied = [call = mutation.call, &client, directories = std::move(directories), entries,
                  repairs = watchRepairs(client.inodes().lossLedger(), mutation.op), askedAt,
                  answer = std::move(mutation.answer), inDoubt](Result<Outcome> outcome) {
    // A caller that gave up has released the kernel's lock on the directory, so the upper cache
    // may have looked the name up before the mutation took effect.
    const bool late = call->hasGivenUp() && outcome.ok();
    updateDirectories(client.inodes(), directories, outcome, askedAt);
    entries->finish(outcome ? &*outcome : nullptr);
    if (outcome && repairs) repairs(*outcome);
    answer(std::move(outcome));
    if (late) client.forgetLateMutation();
  };
  if (auto outcome = local ? local->run() : std::nullopt) return replied(*std::move(outcome));
  noteSynchronous(client, mutation.identity, mutation.op);
  mutation.answer = std::move(replied);
  sendAfterQueue(std::move(mutation));
}

}  // namespace

Subject subjectOf(const SetAttrOp& op) {
  const bool ordersData = (op.mask & (kSetSizeOrMtime | kSetFlags)) != 0;
  return {ordersData ? Subject::Part::kData : Subject::Part::kAttributes, op.inode};
}

void startMutation(const CallPtr& call, Subjects changed, Answer<InDoubt> start) {
  auto needed = neededFor(changed);
  auto begin = [call, changed = std::move(changed), start = std::move(start)]() mutable {
    auto& client = call->client();
    struct State {
      Subjects changed;
      std::atomic_flag arrived = {};
    };
    // The mutation ends and the caller gives up in either order. The second event settles it.
    auto state = std::make_shared<State>(std::move(changed));
    auto arrive = [state, &client] {
      if (state->arrived.test_and_set()) client.abandonedChanges().settled(state->changed);
    };
    bool wanted = call->onGiveUp([state, arrive, &client] {
      abandon(client, state->changed);
      arrive();
    });
    if (!wanted) return start(Errno(EINTR));
    start(InDoubt(nullptr, [arrive](void*) { arrive(); }));
  };
  call->client().abandonedChanges().after(std::move(needed), std::move(begin));
}

void execute(const CallPtr& call, Identity identity, Operation op, Answer<Outcome> answer) {
  auto& client = call->client();
  auto changed = subjectsOf(client.inodes(), op);
  auto mutation = std::make_shared<StartedMutation>(call, std::move(identity), std::move(op),
                                                    std::move(answer));
  startMutation(call, std::move(changed), [&client, mutation](const Result<InDoubt>& started) {
    if (!started) return mutation->answer(started.error());
    prepareLocalChange(client, mutation->identity, mutation->op,
                       [mutation, inDoubt = *started] { carryOut(std::move(*mutation), inDoubt); });
  });
}

void executeCreate(const CallPtr& call, CreateOp op, Answer<Outcome> answer) {
  op.umask = call->umask();
  auto identity = (op.mode & S_ISGID) != 0 ? call->identityWithGroups() : call->identity();
  execute(call, std::move(identity), std::move(op),
          [answer = std::move(answer)](Result<Outcome> outcome) {
            if (outcome && !outcome->node) return answer(Errno(EIO));
            answer(std::move(outcome));
          });
}

}  // namespace trainfs::client::ops
