#include "mds/maintenance/fsck/running_check.h"

#include <kj/exception.h>

#include <utility>

#include "mds/maintenance/fsck/check_limits.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kRecordsAtOnce = 1'000;  // in one view of the snapshot

}  // namespace

RunningCheck::RunningCheck(Store& store) : store_(store), thread_([this] { run(); }) {}

RunningCheck::~RunningCheck() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  taken_.notify_one();
  thread_.join();
}

RunningCheck::Found RunningCheck::take() {
  std::lock_guard lock(mutex_);
  Found found{std::exchange(found_.problems, {}), found_.records, found_.end};
  taken_.notify_one();
  return found;
}

void RunningCheck::run() {
  auto failure = kj::runCatchingExceptions([&] {
    const auto snapshot = store_.longSnapshot();
    ForwardingView view;
    view.target = snapshot->open();
    std::vector<StoreCheck::Problem> problems;
    StoreCheck check(view, [&](auto problem) { problems.push_back(std::move(problem)); });
    for (bool more = true; more;) {
      view.target = snapshot->open();
      more = check.goOn(kRecordsAtOnce);
      view.target = nullptr;  // report() may wait for the client
      for (auto& problem : std::exchange(problems, {})) report(std::move(problem));
      std::lock_guard lock(mutex_);
      found_.records = check.seen();
      if (stopping_) return;
    }
  });
  KJ_IF_MAYBE (exception, failure)
    report({std::string("check aborted: ") + exception->getDescription().cStr(), {}});
  std::lock_guard lock(mutex_);
  found_.end = true;
}

void RunningCheck::report(StoreCheck::Problem problem) {
  std::unique_lock lock(mutex_);
  taken_.wait(lock, [this] { return stopping_ || found_.problems.size() < kProblemsMax; });
  found_.problems.push_back(std::move(problem));
}

}  // namespace trainfs::mds
