#include "mds/cluster/services/own_commands.h"

#include <algorithm>
#include <utility>

namespace trainfs::mds {

kj::Promise<Outcome> OwnCommands::run(Operation op, SessionId session) {
  return runBuilt([op = std::move(op)] { return op; }, session);
}

kj::Promise<Outcome> OwnCommands::runBuilt(std::function<Operation()> build, SessionId session) {
  for (;;) {
    runWhatWaits();
    Command command{.session = session, .now = choices_.now(), .op = build()};
    if (decideTrashing_) command.trashing = decideTrashing_(command);
    try {
      co_return co_await log_.append(std::move(command));
    } catch (kj::Exception& e) {
      if (e.getType() != kj::Exception::Type::OVERLOADED) throw;
    }
    co_await timer_.afterDelay(retryDelay_);
  }
}

kj::Promise<void> OwnCommands::runAll(std::vector<Operation> ops, SessionId session) {
  for (size_t begin = 0; begin < ops.size(); begin += kOwnCommandsAtOnce) {
    size_t count = std::min(kOwnCommandsAtOnce, ops.size() - begin);
    auto outcomes = kj::heapArrayBuilder<kj::Promise<Outcome>>(count);
    for (size_t i = 0; i < count; ++i) outcomes.add(run(std::move(ops[begin + i]), session));
    co_await kj::joinPromises(outcomes.finish());
  }
}

void OwnCommands::runSoon(Operation op, SessionId session) {
  soon_.push_back({.session = session, .op = std::move(op)});
  if (soon_.size() >= kOwnCommandsAtOnce) return runWhatWaits();
  added_.notify();
}

void OwnCommands::runWhatWaits() {
  for (auto& command : std::exchange(soon_, {})) {
    command.now = choices_.now();
    const uint64_t number = ++appended_;
    unfinished_.insert(number);
    auto finished = log_.append(std::move(command)).ignoreResult().catch_([](kj::Exception&&) {});
    tasks_.add(finished.then([this, number] {
      unfinished_.erase(number);
      settled_.notify();
    }));
  }
}

kj::Promise<void> OwnCommands::settled() {
  runWhatWaits();
  const uint64_t last = appended_;
  while (!unfinished_.empty() && *unfinished_.begin() <= last) co_await settled_.wait();
}

kj::Promise<void> OwnCommands::runInTime() {
  for (;;) {
    while (soon_.empty()) co_await added_.wait();
    co_await timer_.afterDelay(kSoon);
    runWhatWaits();
  }
}

}  // namespace trainfs::mds
