// The sections and pages of `status`.
#include <catch2/catch_test_macros.hpp>

#include "fixture.h"
#include "protocol/pages.h"

namespace trainfs::status_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

constexpr uint32_t kOsts = 300, kSessions = 1100;

// A restarted MDS lists the OSTs and sessions that its store has.
void storeCrowd(Fixture& fixture) {
  fixture.stop();
  {
    const auto txn = fixture.store.begin();
    for (uint32_t index = 0; index < kOsts; ++index) {
      const OstRecord ost{
          .index = index, .uuid = std::to_string(index), .host = "oss", .ports = {1}};
      txn->put(ostKey(index), encodeOst(ost));
    }
    for (uint64_t id = 1; id <= kSessions; ++id)
      txn->put(sessionKey({id}), encodeSession({.id = {id}}));
    txn->commit();
  }
  fixture.start();
}

void checkWhole(rpc::ClusterStatus::Reader status) {
  CHECK(status.getMdts().size() == 1);
  CHECK(!status.hasNext());
  REQUIRE(status.getOsts().size() == kOsts);
  REQUIRE(status.getMap().getOsts().size() == kOsts);
  REQUIRE(status.getReplication().getOsts().size() == kOsts);
  REQUIRE(status.getSessions().size() == kSessions);
  // Each call of a list's getter counts against the message's traversal limit.
  const auto osts = status.getOsts();
  const auto addresses = status.getMap().getOsts();
  const auto sessions = status.getSessions();
  for (uint32_t index = 0; index < kOsts; ++index) {
    REQUIRE(osts[index].getUuid().cStr() == std::to_string(index));
    REQUIRE(addresses[index].getIndex() == index);
  }
  for (uint32_t i = 0; i < kSessions; ++i) REQUIRE(sessions[i].getId() == i + 1);
}

TEST_CASE("a status has only the requested sections, in pages or for an older caller at once") {
  Fixture fixture;
  storeCrowd(fixture);
  Connection tool(fixture);
  size_t pages = 0;
  const auto fetch = [&](StatusSections sections) {
    pages = 0;
    return fetchStatus(tool.mds, sections, [&](auto& request) {
      ++pages;
      return request.send().wait(fixture.io.waitScope);
    });
  };

  const auto summary = fetch(kStatusSummary);
  CHECK(pages == 1);
  CHECK(joinedStatus(*summary).getSessionCount() == kSessions);
  CHECK(joinedStatus(*summary).totalSize().wordCount < 256);

  const auto targets = fetch(kStatusTargets);
  CHECK(pages == 2);
  CHECK(joinedStatus(*targets).getOsts().size() == kOsts);
  CHECK(joinedStatus(*targets).getSessions().size() == 0);

  checkWhole(joinedStatus(*fetch(kStatusAll)));
  CHECK(pages == 3);

  auto unpaged = tool.mds.statusRequest().send();
  for (int step = 0; step < 100 && !unpaged.poll(fixture.io.waitScope); ++step)
    fixture.advance(1 * kj::MILLISECONDS);
  REQUIRE(unpaged.poll(fixture.io.waitScope));
  checkWhole(unpaged.wait(fixture.io.waitScope).getStatus());
}

}  // namespace trainfs::status_test
