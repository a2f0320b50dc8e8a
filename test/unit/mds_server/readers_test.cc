// Reads that leave the event loop, on a store whose disk can hang.
#include "mds/readers/readers.h"

#include <kj/async-io.h>
#include <sys/stat.h>

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <thread>
#include <vector>

#include "lib/cpp/mem_store.h"
#include "mds/coordination/sessions/request_order.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/store/buffered_store.h"

namespace trainfs::mds::readers_test {

// Keys that begin with "cold" are not in memory. Reading one waits while the disk hangs.
class SlowStore final : public Store {
 public:
  std::unique_ptr<View> snapshot() override { return std::make_unique<SlowView>(*this, true); }
  std::unique_ptr<View> snapshotInMemory() override {
    return std::make_unique<SlowView>(*this, false);
  }
  std::unique_ptr<Txn> begin() override { return below_.begin(); }

  void thaw() {
    hangs = false;
    hangs.notify_all();
  }
  void awaitBlocked(size_t count) {
    for (size_t seen = blocked; seen < count; seen = blocked) blocked.wait(seen);
  }

  std::atomic<bool> hangs = true;
  std::atomic<size_t> blocked = 0;

 private:
  struct SlowView final : View {
    SlowView(SlowStore& store, bool mayWait)
        : store(store), mayWait(mayWait), below(store.below_.snapshot()) {}
    std::optional<std::string_view> get(std::string_view key) const override {
      if (key.starts_with("cold")) {
        if (!mayWait) throw NotInMemory();
        ++store.blocked;
        store.blocked.notify_all();
        store.hangs.wait(true);
      }
      return below->get(key);
    }
    void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
      below->scan(from, prefix, visit);
    }

    SlowStore& store;
    const bool mayWait;
    const std::unique_ptr<View> below;
  };

  MemStore below_;
};

struct Rig {
  Rig() {
    put("cold", "old");
    put("warm", "old");
    store.flush();
  }
  ~Rig() { disk.thaw(); }

  void put(std::string_view key, std::string_view value) {
    auto txn = store.begin();
    txn->put(key, value);
    txn->commit();
  }
  void awaitBlocked(size_t count) {
    io.waitScope.poll();
    disk.awaitBlocked(count);
  }

  kj::AsyncIoContext io = kj::setupAsyncIo();
  SlowStore disk;
  BufferedStore store{disk};
  ReaderStatistics statistics;
  // The loop never seems to poll, so it is busy after its first reads.
  Readers readers{store,
                  statistics,
                  {.threads = 2,
                   .yield = [] { return kj::evalLast([] {}); },
                   .lastPoll = [] { return kj::origin<kj::TimePoint>(); }}};
};

auto valueOf(std::string key) {
  return [key](const View& view) { return std::string(view.get(key).value_or("none")); };
}

TEST_CASE("reads from memory finish while all disk threads hang") {
  Rig rig;
  REQUIRE(rig.readers.readAtOnce(valueOf("warm")) == "old");
  REQUIRE_FALSE(rig.readers.readAtOnce(valueOf("cold")).has_value());
  auto cold = kj::heapArrayBuilder<kj::Promise<void>>(300);
  while (!cold.isFull()) {
    Reading reading(rig.readers, valueOf("cold"));
    REQUIRE(reading.isPending());
    cold.add(reading.wait());
  }
  rig.awaitBlocked(ReaderThreads::kDiskThreadsMax);

  const auto loop = std::this_thread::get_id();
  for (bool leftLoop = false; !leftLoop;) {
    Reading warm(rig.readers, [](const View& view) {
      return std::pair(view.get("warm").has_value(), std::this_thread::get_id());
    });
    if (warm.isPending()) warm.wait().wait(rig.io.waitScope);
    const auto [exists, thread] = warm.take();
    REQUIRE(exists);
    leftLoop = thread != loop;
  }
  REQUIRE(rig.disk.blocked == ReaderThreads::kDiskThreadsMax);

  rig.disk.thaw();
  kj::joinPromises(cold.finish()).wait(rig.io.waitScope);
  REQUIRE(rig.statistics.onDisk.value() == 300);
  REQUIRE(rig.statistics.waitingForDisk.value() == 0);
}

TEST_CASE("a read is repeated only if a mutation has changed what it read") {
  Rig rig;
  Reading changed(rig.readers, valueOf("cold"));
  Reading created(rig.readers, valueOf("cold and absent"));
  Reading unchanged(rig.readers, valueOf("cold too"));
  rig.awaitBlocked(3);
  rig.put("cold", "new");
  rig.disk.thaw();
  for (auto* reading : {&changed, &created, &unchanged}) reading->wait().wait(rig.io.waitScope);
  rig.put("cold and absent", "new");
  REQUIRE(unchanged.take() == "none");
  REQUIRE(rig.statistics.repeated.value() == 0);
  REQUIRE(changed.take() == "new");
  REQUIRE(created.take() == "new");
  REQUIRE(rig.statistics.repeated.value() == 2);
}

TEST_CASE("a read of an access time is not repeated for changes of other files") {
  Rig rig;
  const auto noteRead = [&](InodeId file) {
    const auto txn = rig.store.begin();
    putAccessTimes(*txn, {{file, 7}});
    txn->commit();
  };
  noteRead({5});
  rig.disk.thaw();
  Reading reading(rig.readers, [](const View& view) {
    (void)view.get("cold");
    return withAccessTime(view, {.inode = {5}, .mode = S_IFREG}).atime;
  });
  REQUIRE(reading.isPending());
  reading.wait().wait(rig.io.waitScope);
  noteRead({6});
  rig.put(inodeKey({6}), "");
  REQUIRE(reading.take() == Time{0, 7});
  REQUIRE(rig.statistics.repeated.value() == 0);
}

TEST_CASE("a long read leaves an idle loop") {
  Rig rig;
  for (size_t i = 0; i <= Readers::kRecordsOnLoopMax; ++i) rig.put("list" + std::to_string(i), "");
  Reading reading(rig.readers, [](const View& view) {
    return view.collect("list", [](auto, auto) { return 0; }).size();
  });
  REQUIRE(reading.isPending());
  reading.wait().wait(rig.io.waitScope);
  REQUIRE(reading.take() == Readers::kRecordsOnLoopMax + 1);
  REQUIRE(rig.statistics.inMemory.value() == 1);
}

TEST_CASE("a scan reports its failure, may be cancelled, and fails after stop()") {
  Rig rig;
  {
    auto cancelled = rig.readers.scan(valueOf("cold"));
    rig.awaitBlocked(1);
  }
  auto failing = rig.readers.scan([](const View& /*view*/) -> int {
    kj::throwFatalException(KJ_EXCEPTION(FAILED, "corrupt"));
  });
  REQUIRE_THROWS_AS(failing.wait(rig.io.waitScope), kj::Exception);
  rig.disk.thaw();
  REQUIRE(rig.readers.scan(valueOf("cold")).wait(rig.io.waitScope) == "old");
  auto unfinished = rig.readers.scan(valueOf("cold"));
  rig.readers.stop();
  REQUIRE_THROWS_AS(unfinished.wait(rig.io.waitScope), kj::Exception);
}

kj::Promise<void> noteInOrder(RequestOrder& order, std::optional<kj::Promise<void>> pages,
                              std::string& log, char name) {
  if (auto turn = order.enter(std::move(pages))) co_await *turn;
  log += name;
}

TEST_CASE("messages of a session do not overtake one that waits for the disk") {
  Rig rig;
  const auto touch = [](const View& view, const std::string& key) { (void)view.get(key); };
  RequestOrder order;
  std::string log;
  const auto send = [&](const std::string& key, char name) {
    return noteInOrder(order, rig.readers.prefetch(touch, key), log, name).eagerlyEvaluate(nullptr);
  };
  auto first = send("warm", 'a');
  REQUIRE(log == "a");
  auto second = send("cold", 'b');
  auto cancelled = send("warm", 'x');
  auto third = send("warm", 'c');
  cancelled = nullptr;
  rig.awaitBlocked(1);
  REQUIRE(log == "a");
  rig.disk.thaw();
  third.wait(rig.io.waitScope);
  REQUIRE(log == "abc");
  REQUIRE(order.isEmpty());
}

}  // namespace trainfs::mds::readers_test
