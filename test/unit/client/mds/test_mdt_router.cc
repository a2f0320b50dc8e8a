// The choice of the MDT for a request. The test takes the calls from the inbox and ends them.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "client/mds/held_leases.h"
#include "client/mds/mdt_router.h"

namespace trainfs::mdt_router_test {

using namespace trainfs::client;

constexpr InodeId kDirectoryOnMdt2{(uint64_t{2} << 48) + 9};

std::unique_ptr<MdsCall> takeOnlyCall(MdsInbox& inbox) {
  auto calls = inbox.take().calls;
  REQUIRE(calls.size() == 1);
  return std::move(calls.front());
}

TEST_CASE("a mutation goes to the MDT of its directory", "[client]") {
  MdsInbox inbox;
  MdtRouter router(inbox, nullptr);
  int error = 0;
  router.send({{}, UnlinkOp{.parent = kDirectoryOnMdt2, .name = "a"}}, /*urgent=*/true,
              [&](Result<Outcome> outcome) { error = outcome.errnoOrZero(); });
  auto call = takeOnlyCall(inbox);
  CHECK(call->mdt == 2);
  CHECK(call->mutation);
  CHECK(call->urgent);
  call->fail(ENOENT);
  CHECK(error == ENOENT);
}

TEST_CASE("a redirected lookup fetches the stripes and retries, at most 20 times", "[client]") {
  MdsInbox inbox;
  MdtRouter router(inbox, nullptr);
  int error = 0;
  router.lookup(kDirectoryOnMdt2, "a",
                [&](Result<LookedUp> found) { error = found.errnoOrZero(); });
  for (int redirects = 0; redirects < 20; ++redirects) {
    takeOnlyCall(inbox)->fail(kNameIsElsewhere);
    auto getattr = takeOnlyCall(inbox);
    REQUIRE(getattr->kind == MdsCallKind::kGetattr);
    getattr->fail(EIO);
  }
  CHECK(error == 0);
  takeOnlyCall(inbox)->fail(kNameIsElsewhere);
  CHECK(error == kNameIsElsewhere);
}

// A directory of two empty stripes. The names of the second one may always be cached.
class EmptyStripes final : public rpc::Session::Server {
 public:
  explicit EmptyStripes(bool keepFirst) : keepFirst_(keepFirst) {}

  kj::Promise<void> readdir(ReaddirContext context) override {
    const bool isFirst = context.getParams().getCookie() == 0;
    auto page = context.getResults();
    page.setEnd(true);
    page.setNext(isFirst ? 1000 : 0);
    page.setKeepNames(!isFirst || keepFirst_);
    page.setOmitsSnapshots(true);
    return kj::READY_NOW;
  }

 private:
  const bool keepFirst_;
};

TEST_CASE("a page after an empty stripe is cacheable only if that stripe is", "[client]") {
  const bool keepFirst = GENERATE(false, true);
  kj::EventLoop loop;
  kj::WaitScope scope(loop);
  rpc::Session::Client session = kj::heap<EmptyStripes>(keepFirst);
  HeldLeases leases;
  MdsInbox inbox;
  MdtRouter router(inbox, nullptr);
  Result<DirPage> page = Errno(EINPROGRESS);
  router.readdir(kDirectoryOnMdt2, 0, 64, Listed::kNodes,
                 [&](Result<DirPage> reply) { page = std::move(reply); });
  for (int stripe = 0; stripe < 2; ++stripe) {
    const auto call = takeOnlyCall(inbox);
    call->send(session, leases).wait(scope);
  }
  REQUIRE(page.ok());
  CHECK(page->keepNames == keepFirst);
}

}  // namespace trainfs::mdt_router_test
