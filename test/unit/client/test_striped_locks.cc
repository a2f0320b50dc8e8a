// The state that all reads share, used by many threads at once.
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "client/base/buffer_pool.h"
#include "client/base/strand.h"
#include "client/base/striped_mutex.h"
#include "client/cache/coherence.h"

namespace trainfs::client::striped_locks_test {

TEST_CASE("a writer excludes the readers of all stripes", "[client]") {
  constexpr int kThreads = 20, kRounds = 200;
  StripedMutex mutex;
  int first = 0, second = 0;
  std::atomic<int> torn{0};
  const auto work = [&] {
    for (int round = 0; round < kRounds; ++round) {
      {
        const auto lock = mutex.share();
        if (first != second) ++torn;
      }
      const std::lock_guard lock(mutex);
      ++first;
      ++second;
    }
  };
  std::vector<std::thread> threads;
  for (int i = 0; i < kThreads; ++i) threads.emplace_back(work);
  for (auto& thread : threads) thread.join();
  CHECK(torn == 0);
  CHECK(first == kThreads * kRounds);
}

TEST_CASE("a strand runs every step, one at a time and in each thread's order", "[client]") {
  constexpr int kThreads = 20, kRounds = 500;
  Strand strand;
  std::vector<int> next(kThreads);
  int steps = 0, misplaced = 0;
  std::atomic<int> followUps{0};
  std::vector<std::thread> threads;
  threads.reserve(kThreads);
  for (int thread = 0; thread < kThreads; ++thread) {
    threads.emplace_back([&, thread] {
      for (int round = 0; round < kRounds; ++round) {
        strand.post([&, thread, round](Strand::FollowUps& later) {
          ++steps;
          misplaced += next[thread]++ != round ? 1 : 0;
          later.emplace_back([&] { ++followUps; });
        });
      }
    });
  }
  for (auto& thread : threads) thread.join();
  CHECK(steps == kThreads * kRounds);
  CHECK(followUps == steps);
  CHECK(misplaced == 0);
}

TEST_CASE("a busy strand makes no caller wait, and drops surplus hints", "[client]") {
  Strand strand;
  size_t hints = 0;
  strand.post([&](auto&) {
    std::thread([&] {
      for (size_t i = 0; i < 2 * Strand::kBacklogMax; ++i) strand.postHint([&](auto&) { ++hints; });
    }).join();
    CHECK(hints == 0);
  });
  CHECK(hints == Strand::kBacklogMax - 1);
}

TEST_CASE("a step that is left to a strand runs before the next one", "[client]") {
  Strand strand;
  std::vector<int> order;
  strand.leave([&](auto&) { order.push_back(1); });
  CHECK(order.empty());
  strand.post([&](auto&) { order.push_back(2); });
  CHECK(order == std::vector{1, 2});
}

TEST_CASE("forbidding caching waits for the replies that allow it", "[client]") {
  Coherence coherence;
  coherence.trustUntil(BootClock::time_point::max());
  coherence.allow(coherence.version());
  std::atomic<bool> answering{false}, answered{false};
  std::thread replier([&] {
    const Coherence::Answering reply(coherence);
    answering = true;
    while (coherence.mayCache()) std::this_thread::yield();
    answered = true;
  });
  while (!answering) std::this_thread::yield();
  coherence.forbid();
  CHECK(answered);
  replier.join();
}

TEST_CASE("a buffer that another thread has returned comes before new memory", "[client]") {
  const auto pool = std::make_shared<BufferPool>(4096);
  std::thread([&] { *pool->take() = std::byte{7}; }).join();
  CHECK(*pool->take() == std::byte{7});
  pool->trim();
  CHECK(*pool->take() == std::byte{0});
}

}  // namespace trainfs::client::striped_locks_test
