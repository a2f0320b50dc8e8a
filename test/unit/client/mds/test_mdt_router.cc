// The choice of the MDT for a request. The test takes the calls from the inbox and fails them.
#include <catch2/catch_test_macros.hpp>

#include "client/mds/calls/mdt_router.h"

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

}  // namespace trainfs::mdt_router_test
