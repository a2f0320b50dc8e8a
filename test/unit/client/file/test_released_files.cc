// A released file never reads as zeros, and its waiters share one request.
#include <catch2/generators/catch_generators.hpp>

#include "striping/layout_record.h"
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::released_files_test {

using namespace trainfs::client;
using namespace trainfs::client::test;

class RestoringSession final : public rpc::Session::Server {
 public:
  RestoringSession(int error, const Layout& layout)
      : error_(error), record_(striping::encodeLayout(layout)) {}

  kj::Promise<void> restore(RestoreContext context) override {
    context.getResults().setError(error_);
    auto node = context.getResults().initNode();
    node.initAttributes().setInode(kFile.value);
    node.setLayout(kj::arrayPtr(record_.data(), record_.size()).asBytes());
    return kj::READY_NOW;
  }

 private:
  const int error_;
  const std::string record_;
};

struct ReleasedFixture : FileFixture {
  std::mutex mutex;  // a repeated request comes from the thread of the alarms
  std::deque<std::unique_ptr<MdsCall>> calls;
  std::vector<int> results;
  kj::EventLoop loop;
  kj::WaitScope scope{loop};

  ReleasedFixture() {
    mds.onCall = [this](std::unique_ptr<MdsCall> call) {
      const std::lock_guard lock(mutex);
      calls.push_back(std::move(call));
    };
    mds.node.layout = std::make_shared<const Layout>(
        Layout{.generation = 2, .components = {{.stripeBytes = kBlockBytes}}, .released = true});
    mds.node.attributes.sizeBytes = 100;
    inodes.take(*inode, mds.node, inodes.now());
    layout.generation = 3;
  }
  ~ReleasedFixture() noexcept { alarms.stop(); }

  void wait(std::function<bool()> isUnwanted = [] { return false; }) {
    files.restores().wait(inode, std::move(isUnwanted),
                          [this](Status status) { results.push_back(status.errnoOrZero()); });
  }
  size_t inFlight() {
    const std::lock_guard lock(mutex);
    return calls.size();
  }
  void reply(int error) {
    while (inFlight() == 0) std::this_thread::sleep_for(1ms);
    std::unique_lock lock(mutex);
    const auto call = std::move(calls.front());
    calls.pop_front();
    lock.unlock();
    CHECK(!call->needsSlot());
    rpc::Session::Client session = kj::heap<RestoringSession>(error, layout);
    HeldLeases leases;
    call->send(session, leases).wait(scope);
  }
};

TEST_CASE("what needs the data of a released file fails without a request", "[client]") {
  ReleasedFixture f;
  const auto note = [&](const auto& result) { f.results.push_back(result.errnoOrZero()); };
  std::array<std::byte, 10> buffer{};
  f.files.reads().read(f.inode, 0, buffer, note);
  f.files.changes().punch(f.inode, {0, 10}, false, note);
  f.files.changes().extend(f.inode, 10, note);
  f.files.changes().setAttributes(f.inode, {}, {.inode = kFile, .mask = kSetSize, .sizeBytes = 1},
                                  note);
  CHECK(f.results == std::vector(4, kFileIsReleased));
  CHECK(f.script.asked().empty());
  CHECK(f.inFlight() == 0);
}

TEST_CASE("emptying a released file cuts the objects that it may have got since", "[client]") {
  ReleasedFixture f;
  f.files.changes().setAttributes(f.inode, {}, {.inode = kFile, .mask = kSetSize}, [](auto) {});
  CHECK(std::get<SetAttrOp>(f.mds.executed.back()).mask == (kSetSize | kCutObjects));
  CHECK(f.script.answer("setattr"));
  CHECK(f.inFlight() == 0);
}

TEST_CASE("the waiters of a released file share one request, which is repeated", "[client]") {
  ReleasedFixture f;
  bool isKilled = false;
  f.wait();
  f.wait([&] { return isKilled; });
  f.wait();
  CHECK(f.inFlight() == 1);
  isKilled = true;
  f.files.restores().dropUnwanted(kFile);
  CHECK(f.results == std::vector{EINTR});
  f.reply(EINPROGRESS);
  CHECK(seemsReleased(*f.inode));
  f.reply(0);
  CHECK(f.results == std::vector{EINTR, 0, 0});
  CHECK(!seemsReleased(*f.inode));
}

TEST_CASE("a failed restore gives EIO unless space is short", "[client]") {
  const int error = GENERATE(ENOSPC, EIO, ESTALE);
  ReleasedFixture f;
  f.wait();
  f.reply(error);
  CHECK(f.results == std::vector{error == ENOSPC ? ENOSPC : EIO});
  CHECK(seemsReleased(*f.inode));
}

TEST_CASE("files beyond the limit of restore requests take turns", "[client]") {
  ReleasedFixture f;
  for (uint64_t i = 0; i <= FileRestores::kRequestsMax; ++i) {
    f.inode = f.inodes.obtain(InodeId{kFile.value + i});
    f.wait();
  }
  CHECK(f.inFlight() == FileRestores::kRequestsMax);
  f.reply(0);
  CHECK(f.inFlight() == FileRestores::kRequestsMax);
  f.files.restores().stop();
  CHECK(std::ranges::count(f.results, ESHUTDOWN) == FileRestores::kRequestsMax);
}

TEST_CASE("a write that meets a released layout waits for the restore", "[client]") {
  ReleasedFixture f;
  f.openToWrite();
  const std::array<std::byte, 10> data{};
  f.files.writes().write(f.inode, 0, data, {},
                         [&](auto result) { f.results.push_back(result.errnoOrZero()); });
  CHECK(f.script.asked().empty());
  f.reply(0);
  CHECK(f.script.answer("write"));
  CHECK(f.results == std::vector{0});
}

}  // namespace trainfs::released_files_test
