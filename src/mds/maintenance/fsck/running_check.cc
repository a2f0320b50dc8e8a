#include "mds/maintenance/fsck/running_check.h"

#include <kj/exception.h>

#include <utility>

#include "mds/maintenance/fsck/check_limits.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kRecordsAtOnce = 10'000;  // between two looks at whether to go on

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
    auto view = store_.snapshot();
    StoreCheck check(*view, [this](auto problem) { report(std::move(problem)); });
    for (bool more = true; more;) {
      more = check.goOn(kRecordsAtOnce);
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
