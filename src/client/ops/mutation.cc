#include "client/ops/mutation.h"

#include <sys/stat.h>

#include <atomic>
#include <utility>
#include <vector>

#include "client/ops/entry_change.h"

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

}  // namespace

void startMutation(const CallPtr& call, Answer<InDoubt> start) {
  call->client().abandonedChanges().afterAll([call, start = std::move(start)] {
    auto& client = call->client();
    // The mutation ends and the caller gives up in either order. The second event settles it.
    auto first = std::make_shared<std::atomic_flag>();
    auto arrive = [first, &client] {
      if (first->test_and_set()) client.abandonedChanges().settled();
    };
    bool wanted = call->onGiveUp([arrive, &client] {
      client.abandonedChanges().add();
      client.upperCache().expireNames();
      arrive();
    });
    if (!wanted) return start(Errno(EINTR));
    start(InDoubt(nullptr, [arrive](void*) { arrive(); }));
  });
}

void execute(const CallPtr& call, Identity identity, Operation op, Answer<Outcome> answer) {
  auto& client = call->client();
  auto changing = std::make_shared<KeptNames::Changing>(client.inodes().names(), directoriesOf(op));
  startMutation(call, [call, &client, changing, identity = std::move(identity), op = std::move(op),
                       answer = std::move(answer)](const Result<InDoubt>& started) mutable {
    if (!started) return answer(started.error());
    auto entries = std::make_shared<EntryChange>(client.inodes(), op);
    auto replied = [call, &client, changing, entries, askedAt = client.inodes().now(),
                    answer = std::move(answer), inDoubt = *started](Result<Outcome> outcome) {
      // A caller that gave up has released the kernel's lock on the directory, so the upper cache
      // may have looked the name up before the mutation took effect.
      bool late = call->hasGivenUp() && outcome.ok();
      updateDirectories(client.inodes(), changing->directories(), outcome, askedAt);
      entries->finish(outcome ? &*outcome : nullptr);
      answer(std::move(outcome));
      if (late) client.forgetLateMutation();
    };
    client.mds().execute(std::move(identity), std::move(op), std::move(replied));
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
