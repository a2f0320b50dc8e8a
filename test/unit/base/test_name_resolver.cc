#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <condition_variable>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "trainfs/base/host_port.h"
#include "trainfs/base/name_resolver.h"

namespace trainfs::name_resolver_test {

// Names that start with "slow" hang until release().
class FakeNameServer {
 public:
  Resolution lookUp(const std::string& host) {
    std::unique_lock lock(mutex_);
    ++lookUps_[host];
    ++total_;
    changed_.wait(lock, [&] { return released_ || !host.starts_with("slow"); });
    if (address_.empty()) return {.error = "no such name"};
    return {.addresses = {*numericAddress(address_, 0)}};
  }
  void release() {
    std::lock_guard lock(mutex_);
    released_ = true;
    changed_.notify_all();
  }
  void replyWith(const std::string& address) {
    std::lock_guard lock(mutex_);
    address_ = address;
  }
  int lookUpsOf(const std::string& host) {
    std::lock_guard lock(mutex_);
    return lookUps_[host];
  }
  size_t total() const { return total_; }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::map<std::string, int> lookUps_;
  std::atomic<size_t> total_ = 0;
  std::string address_ = "10.0.0.1";
  bool released_ = false;
};

struct NameFixture {
  ~NameFixture() { server->release(); }

  // The first address, or the error.
  std::future<std::string> resolve(const std::string& host) {
    auto promise = std::make_shared<std::promise<std::string>>();
    auto future = promise->get_future();
    resolver.resolve(host, [promise](const Resolution& result) {
      promise->set_value(result.addresses.empty() ? result.error : result.addresses[0].host());
    });
    return future;
  }

  std::shared_ptr<FakeNameServer> server = std::make_shared<FakeNameServer>();
  std::shared_ptr<NameCache> cache = std::make_shared<NameCache>(
      [server = server](const std::string& host) { return server->lookUp(host); });
  NameResolver resolver{cache};
};

bool becomesTrue(const std::function<bool()>& condition) {
  auto end = std::chrono::steady_clock::now() + std::chrono::seconds(60);
  while (!condition()) {
    if (std::chrono::steady_clock::now() > end) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  return true;
}

TEST_CASE("a slow name has one lookup in flight and delays no other name") {
  NameFixture names;
  auto first = names.resolve("slow"), second = names.resolve("slow");
  CHECK(names.resolve("fast").get() == "10.0.0.1");
  CHECK(names.resolve("192.0.2.7").get() == "192.0.2.7");
  CHECK(names.server->lookUpsOf("192.0.2.7") == 0);
  names.server->release();
  CHECK(first.get() == "10.0.0.1");
  CHECK(second.get() == "10.0.0.1");
  CHECK(names.server->lookUpsOf("slow") == 1);
}

TEST_CASE("destroying a resolver cancels its requests without waiting") {
  NameFixture names;
  std::atomic<bool> called = false;
  NameResolver(names.cache).resolve("slow", [&](const Resolution&) { called = true; });
  auto other = names.resolve("slow");
  names.server->release();
  CHECK(other.get() == "10.0.0.1");
  CHECK(!called);
}

TEST_CASE("the last good address is used while lookups fail, and a new one replaces it") {
  NameFixture names;
  CHECK(names.resolve("host").get() == "10.0.0.1");
  names.server->replyWith("");
  CHECK(names.resolve("unknown").get() == "no such name");
  CHECK(becomesTrue([&] {
    REQUIRE(names.resolve("host").get() == "10.0.0.1");
    return names.server->lookUpsOf("host") >= 3;
  }));
  names.server->replyWith("10.0.0.2");
  CHECK(becomesTrue([&] { return names.resolve("host").get() == "10.0.0.2"; }));
  CHECK(becomesTrue([&] { return names.resolve("unknown").get() == "10.0.0.2"; }));
}

TEST_CASE("lookups beyond the thread limit wait in a queue") {
  NameFixture names;
  for (size_t i = 0; i < NameCache::kThreadsMax; ++i)
    names.cache->prefetch("slow" + std::to_string(i));
  REQUIRE(becomesTrue([&] { return names.server->total() == NameCache::kThreadsMax; }));
  auto queued = names.resolve("queued");
  CHECK(queued.wait_for(std::chrono::milliseconds(20)) == std::future_status::timeout);
  names.server->release();
  CHECK(queued.get() == "10.0.0.1");
}

TEST_CASE("loopback hosts are recognized without a lookup") {
  for (const char* host : {"127.0.0.1", "127.0.1.1", "::1", "::ffff:127.0.0.1", "localhost"})
    CHECK(isLoopbackHost(host));
  for (const char* host : {"10.0.0.1", "0.0.0.0", "::", "::ffff:10.0.0.1", "localhost1", ""})
    CHECK(!isLoopbackHost(host));
}

}  // namespace trainfs::name_resolver_test
