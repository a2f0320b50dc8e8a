// When the kernel's leases on directory entries count as expired.
#include <unistd.h>

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>
#include <string>
#include <thread>

#include "fuse_client/kernel/name_leases.h"
#include "fuse_client/kernel/thread_progress.h"
#include "lib/cpp/eventually.h"

namespace trainfs::client::name_leases_test {
namespace {

using namespace std::chrono_literals;
using State = ThreadProgress::State;
using trainfs::test::eventually;

constexpr InodeId kParent{10}, kOtherParent{11}, kChild{12};
constexpr int kCaller = 77;

// One lease, whose caller has not run since the reply.
struct Leased {
  Leased() {
    leases.start();
    lease = leases.grant({kParent, "job"}, kChild, kCaller, NameLeases::kDurationMin);
    REQUIRE(lease != nullptr);
  }
  ~Leased() { leases.stop(); }
  Leased(const Leased&) = delete;
  Leased& operator=(const Leased&) = delete;

  void recall(InodeId directory, const std::string& name) {
    done = false;
    leases.afterExpiry({{directory, name}}, [this] { done = true; });
  }
  bool waits() {
    std::this_thread::sleep_for(400ms);
    return !done;
  }
  bool ends() {
    return eventually([this] { return done.load(); }, 60s);
  }

  std::atomic<State> state = State::kRunnable;
  std::atomic<int64_t> cpuMilliseconds = 0, cpuStep = 0;
  std::atomic<uint64_t> lookups = 2;
  std::atomic<bool> done = false;
  NameLeases leases{{[this](int) {
                       return ThreadProgress{state,
                                             std::chrono::milliseconds(cpuMilliseconds += cpuStep)};
                     },
                     [this](InodeId) { return lookups.load(); }}};
  NameLeases::LeasePtr lease;
};

TEST_CASE("a lease does not expire before its caller has applied the reply", "[client]") {
  Leased leased;
  leased.leases.delivered(leased.lease);
  leased.recall(kParent, "job");
  REQUIRE(leased.waits());
  CHECK(leased.leases.isAnyValid());
  SECTION("it sends another request") {
    leased.leases.callerReturned(kCaller);
  }
  SECTION("it sleeps") {
    leased.state = State::kAsleep;
  }
  SECTION("it waits for a lock") {
    leased.state = State::kUninterruptible;
  }
  SECTION("it computes") {
    leased.cpuStep = 1;
  }
  SECTION("it may still be allocating the inode, and then exits") {
    leased.lookups = 1;
    leased.state = State::kUninterruptible;
    REQUIRE(leased.waits());
    leased.state = State::kGone;
  }
  CHECK(leased.ends());
  CHECK_FALSE(leased.leases.isAnyValid());
}

TEST_CASE("a caller that sleeps before the reply is written has not applied it", "[client]") {
  Leased leased;
  leased.state = State::kAsleep;
  leased.recall(kParent, {});
  REQUIRE(leased.waits());
  leased.leases.cancel(leased.lease);
  CHECK(leased.ends());
}

TEST_CASE("a recall waits only for the leases of its names, also after a rename", "[client]") {
  Leased leased;
  leased.recall(kParent, "other");
  CHECK(leased.done);
  leased.leases.moved({kParent, "job"}, {kOtherParent, "done"});
  leased.recall(kParent, {});
  CHECK(leased.done);
  leased.recall(kOtherParent, "done");
  CHECK_FALSE(leased.done);
  leased.leases.stop();
  CHECK(leased.done);
}

TEST_CASE("a listing's lease covers its names, also after a rename", "[client]") {
  Leased leased;
  leased.leases.cancel(leased.lease);
  const int handle = 0;
  auto listing = leased.leases.grantListing(kParent, &handle, kCaller, NameLeases::kDurationMin);
  REQUIRE(listing != nullptr);
  std::atomic<int> ended = 0;
  auto recall = [&](InodeId directory, const std::string& name) {
    leased.leases.afterExpiry({{directory, name}}, [&] { ++ended; });
  };
  recall(kParent, "not known yet");
  leased.leases.delivered(listing, {NameLeases::keyOf("one"), NameLeases::keyOf("two")});
  leased.leases.moved({kParent, "one"}, {kOtherParent, "moved"});
  recall(kOtherParent, "moved");
  recall(kParent, "two");
  recall(kParent, {});
  CHECK(ended == 0);
  recall(kParent, "new");
  CHECK(ended == 1);
  CHECK(leased.leases.sinceRecall(kParent) < leased.leases.sinceRecall(kChild));
  SECTION("the caller sends another request") {
    leased.leases.callerReturned(kCaller);
  }
  SECTION("the directory is closed") {
    leased.leases.listingClosed(&handle);
  }
  CHECK(eventually([&] { return ended == 5; }, 60s));
  leased.leases.stop();
}

TEST_CASE("only a lookup that follows another one of the inode counts as repeated", "[client]") {
  Leased leased;
  CHECK_FALSE(leased.leases.isRepeated(kChild));
  CHECK(eventually([&] { return leased.leases.isRepeated(kChild); }, 60s));
  CHECK_FALSE(leased.leases.isRepeated(kParent));
}

TEST_CASE("leases are short in directories that change, and need a known caller", "[client]") {
  CHECK(NameLeases::durationAfter(-1s) == 0s);
  CHECK(NameLeases::durationAfter(20ms) == 0s);
  CHECK(NameLeases::durationAfter(400ms) == 100ms);
  CHECK(NameLeases::durationAfter(1h) == NameLeases::kDurationMax);
  Leased leased;
  CHECK(leased.leases.grant({kParent, "job"}, kChild, 0, 1s) == nullptr);
}

TEST_CASE("the progress of threads is read from /proc", "[client]") {
  constexpr int kBeyondPidMax = 1 << 30;
  std::this_thread::sleep_for(1ms);  // The kernel updates the CPU time at a context switch.
  if (!whyNoThreadProgress().empty()) return;
  CHECK(progressOf(gettid()).state == State::kRunnable);
  CHECK(progressOf(kBeyondPidMax).state == State::kGone);
}

}  // namespace
}  // namespace trainfs::client::name_leases_test
