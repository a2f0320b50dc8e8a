// Small reports of access times share commands.
#include "mds/server/service/access_reports.h"

#include <catch2/catch_test_macros.hpp>

#include <cerrno>
#include <vector>

#include "mds/state/model/records.h"

namespace trainfs::access_reports_test {

using namespace trainfs::mds;

class NotingLog final : public Log {
 public:
  kj::Promise<Outcome> append(Command command) override {
    files.push_back(std::get<AccessedOp>(command.op).files.size());
    return Outcome{.error = error};
  }
  kj::Promise<void> confirm() override { return kj::READY_NOW; }
  bool isConfirmed() const override { return true; }
  bool isServing() const override { return true; }

  std::vector<size_t> files;  // of each command
  int error = 0;
};

struct Rig {
  kj::Promise<Outcome> report(size_t files, Time time = {7, 0}) {
    const AccessedOp op{std::vector<Accessed>(files, {.inode = {5}, .time = time})};
    return reports.append({.session = {1}, .slot = 0, .op = op});
  }
  void passWindow() {
    timer.advanceTo(timer.now() + kAccessReportsWindow);
    scope.poll();
  }

  kj::EventLoop loop;
  kj::WaitScope scope{loop};
  kj::TimerImpl timer{kj::origin<kj::TimePoint>()};
  NotingLog log;
  AccessReports reports{log, [] { return Time{}; }, timer};
};

TEST_CASE("small reports of access times share a command, and get its outcome") {
  Rig rig;
  REQUIRE(rig.report(3).poll(rig.scope));
  std::vector<kj::Promise<Outcome>> waiting;
  waiting.reserve(300);
  for (int client = 0; client < 300; ++client) waiting.push_back(rig.report(4));
  REQUIRE(waiting.front().poll(rig.scope));
  REQUIRE_FALSE(waiting.back().poll(rig.scope));
  rig.log.error = ENOSPC;
  rig.passWindow();
  REQUIRE(waiting.front().wait(rig.scope).error == 0);
  REQUIRE(waiting.back().wait(rig.scope).error == ENOSPC);
  REQUIRE(rig.log.files == std::vector<size_t>{3, kAccessedMax, 1200 - kAccessedMax});
  rig.passWindow();
  REQUIRE(rig.report(1).poll(rig.scope));
}

TEST_CASE("large reports of access times, barriers and invalid reports do not wait") {
  Rig rig;
  REQUIRE(rig.report(1).poll(rig.scope));
  REQUIRE(rig.report(kAccessedMax).poll(rig.scope));
  REQUIRE(rig.report(1, Time{}).poll(rig.scope));
  REQUIRE(rig.report(1, {7, kNanosecondsPerSecond}).poll(rig.scope));
  REQUIRE(rig.log.files.size() == 4);
}

}  // namespace trainfs::access_reports_test
