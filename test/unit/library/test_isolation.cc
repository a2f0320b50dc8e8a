// What a bug in the library does to its host. Each case has a process, because the failure is
// final.
#include <kj/debug.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <syslog.h>
#include <unistd.h>

#include <array>
#include <cassert>
#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <thread>
#include <vector>

#include "library/base/loop.h"
#include "library/base/process.h"
#include "trainfs.h"

namespace trainfs::isolation_test {

using namespace trainfs::library;

// Runs a function in a child process, and collects what it prints.
class HostProcess {
 public:
  explicit HostProcess(const std::function<bool()>& function) {
    std::array<int, 2> ends{};
    REQUIRE(pipe(ends.data()) == 0);
    pid_ = fork();
    if (pid_ == 0) {
      dup2(ends[1], STDOUT_FILENO);
      dup2(ends[1], STDERR_FILENO);
      _exit(function() ? 0 : 1);
    }
    close(ends[1]);
    output_ = ends[0];
  }

  void requireSilentSuccess() const {
    std::string printed(256, '\0');
    printed.resize(read(output_, printed.data(), printed.size()));
    close(output_);
    int status = -1;
    waitpid(pid_, &status, 0);
    CHECK(printed.empty());
    CHECK(status == 0);
  }

 private:
  pid_t pid_ = 0;
  int output_ = -1;
};

std::atomic<int> criticalMessages{0};

Task<Status> waitForEver(LoopPtr loop, std::function<void(Status)>& kept) {
  Reply<Done> reply(std::move(loop));
  kept = reply.callback();
  co_return co_await reply;
}

// The call that meets the bug fails, and so do later ones. The host's handler hears of it once.
bool survives(const std::function<void()>& bug, bool onLibraryThread) {
  trainfs_set_log_handler([](int, const char*) { ++criticalMessages; }, LOG_CRIT);
  const int64_t result = guarded([&] {
    if (!onLibraryThread) bug();
    std::thread(bug).detach();
    const auto loop = std::make_shared<Loop>();
    std::function<void(Status)> kept;
    return loop->run(waitForEver(loop, kept)).errnoOrZero();
  });
  trainfs_volume* volume = nullptr;
  return result == -ENOTRECOVERABLE && criticalMessages == 1 &&
         trainfs_connect("localhost:/none", "unknown", &volume) == -ENOTRECOVERABLE &&
         socket(AF_INET, SOCK_STREAM, 0) < 0;
}

TEST_CASE("an internal error neither ends the host nor prints", "[library]") {
  const std::vector<std::function<void()>> bugs{
      [] { (void)*Result<int>(Errno(EIO)); }, [] { assert(getpid() == 0); },
      // NOLINTNEXTLINE(bugprone-suspicious-semicolon): it is in KJ's macro
      [] { throw std::logic_error("bug"); }, [] { KJ_ASSERT(getpid() == 0); }};
  std::vector<HostProcess> hosts;
  for (const bool onLibraryThread : {false, true})
    for (const auto& bug : bugs) hosts.emplace_back([&] { return survives(bug, onLibraryThread); });
  for (const HostProcess& host : hosts) host.requireSilentSuccess();
}

TEST_CASE("the log of KJ goes to the handler", "[library]") {
  HostProcess([] {
    trainfs_set_log_handler([](int, const char*) { ++criticalMessages; }, LOG_WARNING);
    std::thread([] { KJ_LOG(ERROR, "a line"); }).join();
    return criticalMessages == 1;
  }).requireSilentSuccess();
}

TEST_CASE("a child closes the sockets of the library, and no other descriptor", "[library]") {
  const int kept = socket(AF_INET, SOCK_STREAM, 0), reused = socket(AF_INET, SOCK_STREAM, 0);
  dup2(STDERR_FILENO, reused);
  PerProcess<int> value;
  REQUIRE(value.get([] { return std::make_shared<int>(1); }));
  HostProcess([&] {
    return close(kept) != 0 && close(reused) == 0 && value.peek() == nullptr;
  }).requireSilentSuccess();
  CHECK(*value.peek() == 1);
  CHECK(close(kept) == 0);
  CHECK(close(reused) == 0);
}

}  // namespace trainfs::isolation_test
