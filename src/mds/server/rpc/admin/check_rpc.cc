#include "mds/server/rpc/admin/check_rpc.h"

#include <kj/debug.h>

#include <functional>
#include <utility>

#include "mds/maintenance/fsck/recovery_check.h"

namespace trainfs::mds {
namespace {

// What is found after that is mended may have been behind something else.
constexpr int kMendRoundsMax = 8;

std::vector<std::string> texts(const std::vector<StoreCheck::Problem>& problems) {
  std::vector<std::string> texts;
  for (auto& problem : problems) texts.push_back(problem.text);
  return texts;
}

void requireOnlyCheck(const Endpoint& endpoint) {
  if (endpoint.check != nullptr)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "a check of this MDT is already running"));
}

void answer(const std::vector<std::string>& problems, uint64_t seen, bool end,
            rpc::Check::NextResults::Builder results) {
  results.setSeen(seen);
  results.setEnd(end);
  auto list = results.initProblems(problems.size());
  for (size_t i = 0; i < problems.size(); ++i) list.set(i, problems[i].c_str());
}

class StoreCheckRpc final : public rpc::Check::Server {
 public:
  explicit StoreCheckRpc(std::shared_ptr<Endpoint> endpoint) : endpoint_(std::move(endpoint)) {
    endpoint_->check = std::make_unique<RunningCheck>(endpoint_->store);
  }
  ~StoreCheckRpc() { endpoint_->check = nullptr; }

  kj::Promise<void> next(NextContext context) override {
    endpoint_->requireRunning();
    auto found = endpoint_->check->take();
    answer(texts(found.problems), found.records, found.end, context.getResults());
    return kj::READY_NOW;
  }

 private:
  std::shared_ptr<Endpoint> endpoint_;
};

// Whether a check first compares the replicas. A repair must not rely on the leader's word alone.
enum class Comparing { kNo, kToReport, kToRepair };

// What the leader does while somebody waits for it: one answer at a time.
class LeaderCheckRpc : public rpc::Check::Server {
 public:
  LeaderCheckRpc(LeadershipPtr leader, Comparing comparing)
      : leader_(std::move(leader)), comparing_(comparing) {}

  kj::Promise<void> next(NextContext context) final {
    leader_->requireServing();
    KJ_REQUIRE(!std::exchange(busy_, true),
               "the previous request of this check is still in progress");
    return leader_->guard(step(context)).attach(kj::defer([this] { busy_ = false; }));
  }

 protected:
  virtual kj::Promise<void> run(NextContext context) = 0;
  const LeadershipPtr leader_;

 private:
  kj::Promise<void> step(NextContext context) {
    if (comparing_ != Comparing::kNo) {
      const auto found = co_await leader_->log.compareReplicas();
      KJ_REQUIRE(found.isConfirmed || comparing_ != Comparing::kToRepair,
                 "not repairing anything, because the leader's metadata is damaged or no majority "
                 "of the replicas confirms it; see 'tfs health'");
      comparing_ = Comparing::kNo;
      const std::vector<std::string> problems(found.problems.begin(), found.problems.end());
      if (!problems.empty()) co_return answer(problems, 0, false, context.getResults());
    }
    co_await run(context);
  }

  Comparing comparing_;
  bool busy_ = false;
};

class StoreMendRpc final : public LeaderCheckRpc {
 public:
  explicit StoreMendRpc(std::shared_ptr<Endpoint> endpoint)
      : LeaderCheckRpc(leaderOf(endpoint->leading()), Comparing::kToRepair),
        mutations_(endpoint->core->mutations),
        leases_(endpoint->core->clients.leases),
        endpoint_(std::move(endpoint)) {
    begin();
  }
  ~StoreMendRpc() { endpoint_->check = nullptr; }

 private:
  void begin() { endpoint_->check = std::make_unique<RunningCheck>(leader_->store); }

  kj::Promise<void> run(NextContext context) override {
    auto found = endpoint_->check->take();
    for (auto& problem : found.problems) {
      found_ = found_ * 31 + std::hash<std::string>{}(problem.text);
      co_await mend(std::move(problem.mend));
    }
    // The first time in any case: an earlier leader may have mended, and not have got this far.
    if (found.end && (found_ != 0 || rounds_ == 0)) co_await leases_.recallAll();
    if (found.end && found_ != 0) {
      // What is found twice in the same way cannot be mended.
      bool isNew = std::exchange(foundBefore_, found_) != found_;
      found_ = 0;
      if (isNew && ++rounds_ < kMendRoundsMax) {
        begin();
        found.end = false;
      }
    }
    answer(texts(found.problems), found.records, found.end, context.getResults());
  }

  // What cannot be read stays as it is.
  kj::Promise<void> mend(MendOp op) {
    if (op.key.empty()) co_return;  // of no record
    op.newInode = mutations_.choices.newInode();
    try {
      co_await mutations_.commands.run(std::move(op));
    } catch (const kj::Exception& e) {
      if (e.getType() != kj::Exception::Type::FAILED) throw;
    }
    mutations_.choices.skipInodes(nextInode(*leader_->store.snapshot()));
  }

  MutationServices& mutations_;
  LeaseService& leases_;
  const std::shared_ptr<Endpoint> endpoint_;
  size_t found_ = 0, foundBefore_ = 0;  // sums of the problems of a round; 0: none
  int rounds_ = 0;
};

kj::Promise<std::string> pathOfFile(Operations& operations, InodeId inode) {
  auto page = co_await operations.names(inode, kRootInode, {});
  co_return page && !page->names.empty() ? page->names[0].path : "path unknown";
}

ObjectCheck::PathOf pathFinder(Operations& operations) {
  return [&operations](InodeId inode) { return pathOfFile(operations, inode); };
}

// Runs a check whose next() finds problems. `kSeen` is the field that counts its progress.
template <typename Check, auto kSeen>
class SteppedCheckRpc final : public LeaderCheckRpc {
 public:
  template <typename... Arguments>
  SteppedCheckRpc(LeadershipPtr leader, Comparing comparing, Arguments&&... arguments)
      : LeaderCheckRpc(std::move(leader), comparing),
        check_(std::forward<Arguments>(arguments)...) {}

 private:
  kj::Promise<void> run(NextContext context) override {
    auto found = co_await check_.next();
    answer(found.problems, found.*kSeen, found.end, context.getResults());
  }

  Check check_;
};

}  // namespace

rpc::Check::Client makeStoreCheck(std::shared_ptr<Endpoint> endpoint) {
  requireOnlyCheck(*endpoint);
  return kj::heap<StoreCheckRpc>(std::move(endpoint));
}

rpc::Check::Client makeStoreMend(std::shared_ptr<Endpoint> endpoint) {
  requireOnlyCheck(*endpoint);
  return kj::heap<StoreMendRpc>(std::move(endpoint));
}

rpc::Check::Client makeObjectCheck(const std::shared_ptr<Core>& core, ObjectCheck::Task task) {
  auto& leader = core->leader;
  return kj::heap<SteppedCheckRpc<ObjectCheck, &ObjectCheck::Found::objects>>(
      leaderOf(core),
      task == ObjectCheck::Task::kFind ? Comparing::kToReport : Comparing::kToRepair,
      task, leader.store, leader.readers, core->osts, leader.timer, leader.fsname,
      pathFinder(core->operations));
}

rpc::Check::Client makeNameCheck(const std::shared_ptr<Core>& core, NameCheck::Task task) {
  const NameCheck::Parts parts{core->leader.store, core->crossMdt.participant,
                               core->crossMdt.coordinator, core->mutations.choices,
                               core->leader.timer, core->leader.readers};
  return kj::heap<SteppedCheckRpc<NameCheck, &NameCheck::Found::names>>(
      leaderOf(core), task == NameCheck::Task::kFind ? Comparing::kNo : Comparing::kToRepair, task,
      parts);
}

rpc::Check::Client makeRecoveryCheck(const std::shared_ptr<Core>& core, bool discards) {
  const RecoveryCheck::Parts parts{core->leader.store, core->osts, core->leader.timer,
                                   pathFinder(core->operations), core->leader.readers};
  return kj::heap<SteppedCheckRpc<RecoveryCheck, &ObjectCheck::Found::objects>>(
      leaderOf(core), discards ? Comparing::kToRepair : Comparing::kNo, parts, discards);
}

}  // namespace trainfs::mds
