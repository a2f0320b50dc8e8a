// The state that all reads share, used by many threads at once.
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "client/base/buffer_pool.h"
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
