#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <vector>

#include "oss/store/trash_requests.h"

namespace trainfs::oss::trash_requests_test {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr TrashRequests::Instant kBegin{seconds(1000)};
constexpr ChainId kChain{3};

TEST_CASE("without a trash, a write that lacks space fails at once") {
  TrashRequests requests;
  CHECK_FALSE(requests.shouldRetry(kChain, kBegin));
  requests.noteRenewal(0, true, kBegin);
  requests.noteRenewal(0, false, kBegin);
  CHECK_FALSE(requests.shouldRetry(kChain, kBegin));
  CHECK(requests.take(0).empty());
}

TEST_CASE("a write is repeated until every MDT has said that it can free nothing") {
  TrashRequests requests;
  int notices = 0;
  requests.wanted.add(&notices, [&] { ++notices; });
  requests.noteRenewal(0, true, kBegin);
  requests.noteRenewal(1, true, kBegin);
  CHECK(requests.shouldRetry(kChain, kBegin));
  CHECK(requests.shouldRetry(kChain, kBegin));
  CHECK(notices == 1);
  CHECK(requests.take(0) == std::vector{kChain.value});
  requests.noteExhausted(0, kChain, kBegin);
  CHECK(requests.shouldRetry(kChain, kBegin + milliseconds(5)));
  CHECK(requests.take(0).empty());
  requests.noteExhausted(1, kChain, kBegin + milliseconds(6));
  CHECK_FALSE(requests.shouldRetry(kChain, kBegin + milliseconds(15)));
  CHECK(requests.shouldRetry({4}, kBegin + milliseconds(15)));
  // Files may have been removed since.
  CHECK(requests.shouldRetry(kChain, kBegin + milliseconds(200)));
}

TEST_CASE("a client that pauses for long between its attempts still gets its error") {
  TrashRequests requests;
  requests.noteRenewal(0, true, kBegin);
  auto now = kBegin;
  for (; requests.shouldRetry(kChain, now); now += milliseconds(500)) {
    REQUIRE(now < kBegin + seconds(2));
    requests.noteExhausted(0, kChain, now);
  }
  CHECK(requests.shouldRetry(kChain, now + milliseconds(150)));
}

TEST_CASE("a write waits for an unreachable MDT for a limited time") {
  TrashRequests requests;
  requests.noteRenewal(1, true, kBegin);
  CHECK(requests.shouldRetry(kChain, kBegin + TrashRequests::kSilenceMax));
  CHECK_FALSE(requests.shouldRetry(kChain, kBegin + TrashRequests::kSilenceMax + seconds(1)));
}

}  // namespace trainfs::oss::trash_requests_test
