// The client's timer and thread pool.
#include <pthread.h>

#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <cstdlib>
#include <future>
#include <latch>
#include <string>
#include <vector>

#include "base/worker_pool.h"
#include "client/base/alarms.h"
#include "client/base/timed_queue.h"

namespace trainfs::client::threads_test {

std::string nameOfThisThread() {
  std::array<char, 16> name{};
  pthread_getname_np(pthread_self(), name.data(), name.size());
  return name.data();
}

// Waits until all that was due before has run.
void awaitAlarms(Alarms& alarms) {
  const auto ran = std::make_shared<std::latch>(1);
  alarms.after({}, [ran] { ran->count_down(); });
  ran->wait();
}

TEST_CASE("alarms run in the order of their times, and none runs after a stop", "[client]") {
  std::vector<int> order;
  const auto held = std::make_shared<int>();
  Alarms alarms;
  alarms.after(std::chrono::hours(1), [&order, held] { order.push_back(0); });
  alarms.after({}, [&] { order.push_back(1); });
  alarms.after({}, [&] { order.push_back(2); });
  awaitAlarms(alarms);
  alarms.stop();
  alarms.after({}, [&order, held] { order.push_back(3); });
  CHECK(order == std::vector{1, 2});
  CHECK(held.use_count() == 1);
}

TEST_CASE("one step serves all requests for it, at the earliest of their times", "[client]") {
  std::vector<std::string> steps;
  std::promise<void> release;
  Alarms alarms("stepper", [&] { steps.push_back(nameOfThisThread()); });
  alarms.after({}, [released = release.get_future().share()] { released.wait(); });
  for (const int hours : {1, 0, 0, 2}) alarms.stepWithin(std::chrono::hours(hours));
  release.set_value();
  awaitAlarms(alarms);
  CHECK(steps == std::vector<std::string>{"stepper"});
}

TEST_CASE("a request for a step during a step is not lost", "[client]") {
  std::latch left(3);
  Alarms alarms(nullptr, [&, steps = 0]() mutable {
    if (++steps < 3) alarms.stepWithin(std::chrono::milliseconds(1));
    left.count_down();
  });
  alarms.stepWithin({});
  left.wait();
}

TEST_CASE("a pool keeps to its number of threads, and join runs all its work", "[client]") {
  std::latch started(2), release(1);
  std::atomic<int> begun = 0, named = 0;
  WorkerPool pool(2, "pooled");
  for (int i = 0; i < 10; ++i) {
    CHECK(pool.submit([&] {
      if (++begun <= 2) started.count_down();
      release.wait();
      if (nameOfThisThread() == "pooled") ++named;
    }));
  }
  started.wait();
  std::this_thread::sleep_for(std::chrono::milliseconds(20));
  CHECK(begun == 2);
  release.count_down();
  pool.join();
  CHECK(named == 10);
  CHECK(!pool.submit([] {}));
}

TEST_CASE("a timed queue can be destroyed while its work hangs", "[client]") {
  using End = TimedQueue::End;
  std::promise<void> release;
  std::vector<End> ends;
  {
    const auto started = std::make_shared<std::latch>(1);
    const auto noteEnd = [&](End end) { ends.push_back(end); };
    Alarms alarms;
    TimedQueue pool(alarms, {1, 2, std::chrono::hours(1)});
    pool.submit(
        [started, released = release.get_future().share()] {
          started->count_down();
          released.wait();
        },
        noteEnd);
    pool.submit([] {}, noteEnd);
    started->wait();
  }
  CHECK(ends == std::vector{End::kLate, End::kRefused});
  release.set_value();
}

TEST_CASE("an abandoned pool leaves its running task behind, and starts no other", "[client]") {
  std::promise<void> release;
  const auto started = std::make_shared<std::latch>(1);
  {
    WorkerPool pool(1);
    CHECK(pool.submit([started, released = release.get_future().share()] {
      started->count_down();
      released.wait();
    }));
    CHECK(pool.submit([] { std::abort(); }));
    started->wait();
    pool.abandon();
    CHECK(!pool.submit([] { std::abort(); }));
  }
  release.set_value();
  CHECK(!WorkerPool(0).submit([] { std::abort(); }));
}

}  // namespace trainfs::client::threads_test
