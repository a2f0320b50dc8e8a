// The rules of base/task.h.
#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <memory>
#include <string>
#include <thread>

#include "base/task.h"

namespace trainfs::task_test {

using Reply = std::function<void(int)>;
using Start = std::function<void(Reply)>;

struct Guard {
  ~Guard() { events += name; }
  std::string& events;
  const char* name;
};

Task<int> request(Start start) {
  co_return co_await awaitCallback<int>(std::move(start));
}

Task<int> guarded(std::string& events, const char* name, Task<int> step) {
  const Guard guard{events, name};
  Task<int> inner = std::move(step);
  const int value = co_await inner;
  events += "step ";
  co_return value;
}

[[gnu::noinline]] const void* stackPosition() {
  return __builtin_frame_address(0);
}

Task<bool> loopKeepsItsStack() {
  const void* first = nullptr;
  const void* last = nullptr;
  for (int i = 0; i < 1000; ++i) {
    co_await request([&](const Reply& reply) {
      (i == 1 ? first : last) = stackPosition();
      reply(0);
    });
  }
  co_return first == last;
}

TEST_CASE("a loop of Tasks and inline callbacks does not grow the stack") {
  bool isKept = false;
  spawn(loopKeepsItsStack(), [&](bool result) { isKept = result; });
  CHECK(isKept);
}

TEST_CASE("a Task's guards end before its answer, or when its callback is dropped") {
  std::string events;
  Reply pending;
  const auto heldByAnswer = std::make_shared<int>();
  auto waiting = request([&](Reply reply) { pending = std::move(reply); });
  spawn(guarded(events, "outer ", guarded(events, "inner ", std::move(waiting))),
        [&events, heldByAnswer](int value) { events += std::to_string(value); });
  Reply copy = pending;
  pending = nullptr;
  CHECK(events.empty());

  SECTION("only the first call counts") {
    copy(1);
    copy(2);
    CHECK(events == "step inner step outer 1");
  }
  SECTION("the last copy is dropped") {
    copy = nullptr;
    CHECK(events == "inner outer ");
  }
  CHECK(heldByAnswer.use_count() == 1);
}

Task<> stepInside(std::string& events) {
  co_await awaitInsideCallback([&events](const auto& done) {
    const Guard guard{events, "guard"};
    done();
  });
  events += "step ";
}

TEST_CASE("awaitInsideCallback continues under the guards of an inline callee") {
  std::string events;
  spawn(stepInside(events));
  CHECK(events == "step guard");
}

TEST_CASE("a callback that is dropped at once destroys its Task") {
  std::string events;
  spawn(guarded(events, "guard", request([](const Reply&) {})), [&](int) { events += "answer"; });
  CHECK(events == "guard");
}

TEST_CASE("a Task continues on the completing thread, even before its start has returned") {
  for (int round = 0; round < 200; ++round) {
    std::thread thread;
    std::thread::id completer, continuer;
    auto start = [&](Reply reply) {
      thread = std::thread(std::move(reply), 0);
      completer = thread.get_id();
      if (round % 2 == 0) thread.join();
    };
    spawn(request(start), [&](int) { continuer = std::this_thread::get_id(); });
    if (thread.joinable()) thread.join();
    REQUIRE(continuer == completer);
  }
}

}  // namespace trainfs::task_test
