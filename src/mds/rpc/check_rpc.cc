#include "mds/rpc/check_rpc.h"

#include <kj/debug.h>

#include <functional>
#include <utility>

#include "mds/fsck/name_check.h"
#include "mds/fsck/object_check.h"
#include "mds/fsck/recovery_check.h"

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

// What the leader does while somebody waits for it: one answer at a time.
class LeaderCheckRpc : public rpc::Check::Server {
 public:
  explicit LeaderCheckRpc(std::shared_ptr<Core> core) : core_(std::move(core)) {}

  kj::Promise<void> next(NextContext context) final {
    core_->requireServing();
    KJ_REQUIRE(!std::exchange(busy_, true),
               "the previous request of this check is still in progress");
    return core_->guard(run(context)).attach(kj::defer([this] { busy_ = false; }));
  }

 protected:
  virtual kj::Promise<void> run(NextContext context) = 0;
  const std::shared_ptr<Core> core_;

 private:
  bool busy_ = false;
};

class StoreMendRpc final : public LeaderCheckRpc {
 public:
  explicit StoreMendRpc(std::shared_ptr<Endpoint> endpoint)
      : LeaderCheckRpc(endpoint->leading()), endpoint_(std::move(endpoint)) {
    begin();
  }
  ~StoreMendRpc() { endpoint_->check = nullptr; }

 private:
  void begin() { endpoint_->check = std::make_unique<RunningCheck>(core_->store()); }

  kj::Promise<void> run(NextContext context) override {
    auto found = endpoint_->check->take();
    for (auto& problem : found.problems) {
      found_ = found_ * 31 + std::hash<std::string>{}(problem.text);
      co_await mend(std::move(problem.mend));
    }
    // The first time in any case: an earlier leader may have mended, and not have got this far.
    if (found.end && (found_ != 0 || rounds_ == 0)) co_await core_->leases.recallAll();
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
    op.newInode = core_->choices.newInode();
    try {
      co_await core_->commands.run(std::move(op));
    } catch (const kj::Exception& e) {
      if (e.getType() != kj::Exception::Type::FAILED) throw;
    }
    core_->choices.skipInodes(nextInode(*core_->store().snapshot()));
  }

  const std::shared_ptr<Endpoint> endpoint_;
  size_t found_ = 0, foundBefore_ = 0;  // sums of the problems of a round; 0: none
  int rounds_ = 0;
};

kj::Promise<std::string> pathOfFile(std::shared_ptr<Core> core, InodeId inode) {
  auto page = co_await core->operations.names(inode, kRootInode, {});
  co_return page && !page->names.empty() ? page->names[0].path : "path unknown";
}

class ObjectCheckRpc final : public LeaderCheckRpc {
 public:
  ObjectCheckRpc(std::shared_ptr<Core> core, ObjectCheck::Task task)
      : LeaderCheckRpc(std::move(core)),
        check_(task, core_->store(), core_->osts, core_->timer(), core_->fsname,
               [this](InodeId inode) { return pathOfFile(core_, inode); }) {}

 private:
  kj::Promise<void> run(NextContext context) override {
    auto found = co_await check_.next();
    answer(found.problems, found.objects, found.end, context.getResults());
  }

  ObjectCheck check_;
};

class RecoveryCheckRpc final : public LeaderCheckRpc {
 public:
  RecoveryCheckRpc(std::shared_ptr<Core> core, bool discards)
      : LeaderCheckRpc(std::move(core)),
        check_({core_->store(), core_->osts, core_->timer(),
                [this](InodeId inode) { return pathOfFile(core_, inode); }},
               discards) {}

 private:
  kj::Promise<void> run(NextContext context) override {
    auto found = co_await check_.next();
    answer(found.problems, found.objects, found.end, context.getResults());
  }

  RecoveryCheck check_;
};

class NameCheckRpc final : public LeaderCheckRpc {
 public:
  NameCheckRpc(std::shared_ptr<Core> core, NameCheck::Task task)
      : LeaderCheckRpc(std::move(core)),
        check_(task, {core_->store(), core_->participant, core_->coordinator, core_->choices,
                      core_->timer()}) {}

 private:
  kj::Promise<void> run(NextContext context) override {
    auto found = co_await check_.next();
    answer(found.problems, found.names, found.end, context.getResults());
  }

  NameCheck check_;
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

rpc::Check::Client makeObjectCheck(std::shared_ptr<Core> core) {
  return kj::heap<ObjectCheckRpc>(std::move(core), ObjectCheck::Task::kFind);
}

rpc::Check::Client makeObjectMend(std::shared_ptr<Core> core) {
  return kj::heap<ObjectCheckRpc>(std::move(core), ObjectCheck::Task::kRemove);
}

rpc::Check::Client makeNameCheck(std::shared_ptr<Core> core) {
  return kj::heap<NameCheckRpc>(std::move(core), NameCheck::Task::kFind);
}

rpc::Check::Client makeNameMend(std::shared_ptr<Core> core) {
  return kj::heap<NameCheckRpc>(std::move(core), NameCheck::Task::kMend);
}

rpc::Check::Client makeRecoveryCheck(std::shared_ptr<Core> core, bool discards) {
  return kj::heap<RecoveryCheckRpc>(std::move(core), discards);
}

}  // namespace trainfs::mds
