// What all mutations share: they are ordered after the mutations of callers that gave up, and they
// update the cached state of the directories that they modify.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "base/task.h"
#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// Held until the outcome of a mutation is known. If the caller gives up meanwhile, it holds up the
// calls that depend on what the mutation changes.
class InDoubt {
 public:
  // Waits until no abandoned mutation concerns `changed`. EINTR: the caller has given up by then.
  static Task<Result<InDoubt>> begin(CallPtr call, Subjects changed);
  InDoubt(InDoubt&&) noexcept = default;
  ~InDoubt();

 private:
  struct State;
  explicit InDoubt(std::shared_ptr<State> state) : state_(std::move(state)) {}

  std::shared_ptr<State> state_;
};

// What a change of attributes changes.
Subject subjectOf(const SetAttrOp& op);

// One mutation and its guard. Keep it until the caches are updated and the caller has its answer,
// but not across a later wait. Used by one Task.
class Mutation {
 public:
  explicit Mutation(CallPtr call) : call_(std::move(call)) {}
  ~Mutation();
  Mutation(const Mutation&) = delete;
  Mutation& operator=(const Mutation&) = delete;

  // Carries it out in a directory that this client holds, or else at the MDS.
  Task<Result<Outcome>> execute(Identity identity, Operation op);
  // The same for a new inode, with the caller's umask. The outcome always has a node.
  Task<Result<Outcome>> create(CreateOp op);

  // For a caller that may carry the mutation out itself, instead of execute(). EINTR: see InDoubt.
  Task<Status> begin(const Operation& op);
  // After begin(). Nothing: `queue` has declined, and the mutation needs another attempt.
  std::optional<Result<Outcome>> runLocally(const Operation& op, Instant askedAt,
                                            const std::function<std::optional<Outcome>()>& queue);

 private:
  const CallPtr call_;
  std::optional<InDoubt> inDoubt_;
  bool isLate_ = false;  // it has succeeded after its caller gave up
};

}  // namespace trainfs::client::ops
