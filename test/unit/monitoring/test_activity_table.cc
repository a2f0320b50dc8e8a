#include <capnp/message.h>

#include <catch2/catch_test_macros.hpp>

#include "activity/wire.h"
#include "mds/server/activity/activity_table.h"

namespace trainfs::activity_table_test {

using namespace trainfs::activity;
using mds::ActivityTable;

Report reportOf(uint64_t number, const JobKey& job, uint64_t bytes, InodeId file = {7}) {
  Report report{.number = number};
  report.usage[kReadBytes] = bytes;
  report.jobs.push_back(
      {job, report.usage, {{.inode = file, .readBytes = bytes, .threads = 2}}, 2});
  return report;
}

ActivityTable newTable() {
  return {1, [](uint64_t session) { return session != 99; }};
}

TEST_CASE("a report survives the wire, and counts once when it is resent") {
  capnp::MallocMessageBuilder message;
  encode(reportOf(5, {"a\xff", 1000}, 300), message.getRoot<capnp::AnyPointer>());
  const Report report = decodeReport(message.getRoot<capnp::AnyPointer>().asReader());
  auto table = newTable();
  table.add({.session = 1}, report, 0);
  table.add({.session = 1}, report, 10);
  table.add({.session = 2}, report, 20);
  const View view = table.view({Query::kJobs | Query::kFiles}, {}, 2000);
  REQUIRE(view.jobs.size() == 1);
  CHECK(view.jobs[0].key == JobKey{"a\xff", 1000});
  CHECK(view.jobs[0].usage[kReadBytes] == 600);
  CHECK(view.jobs[0].mounts == 2);
  REQUIRE(view.files.size() == 1);
  CHECK(view.files[0].threads == 4);
  CHECK(table.view({Query::kFiles}, {}, 4000).files.empty());
}

TEST_CASE("a key or a user sees only its own jobs, and no view reveals a profile") {
  auto table = newTable();
  table.add({.session = 1, .keyId = 10}, reportOf(1, {"same", 1, 0xabc}, 100), 0);
  table.add({.session = 2, .keyId = 20}, reportOf(1, {"same", 2}, 5), 0);
  const View ofKey = table.view({~0U}, 20, 2000);
  REQUIRE(ofKey.jobs.size() == 1);
  CHECK(ofKey.jobs[0].usage[kReadBytes] == 5);
  CHECK((ofKey.total.isEmpty() && ofKey.mounts.empty() && ofKey.files.empty()));
  CHECK(table.view({.parts = Query::kJobs, .profile = 0xabc}, 20, 2000).jobs.empty());
  const View ofUser = table.view({.parts = ~0U, .uid = 1}, {}, 2000);
  REQUIRE(ofUser.jobs.size() == 1);
  CHECK(ofUser.jobs[0].key.profile == 0);
  CHECK((!ofUser.complete && ofUser.mounts.empty()));
}

TEST_CASE("the table is bounded, and keeps what is busy") {
  auto table = newTable();
  for (uint64_t i = 1; i <= 3 * ActivityTable::kJobsMax; ++i) {
    table.add({.session = 1}, reportOf(i, {std::to_string(i)}, 1, {100 + i}), i / 100);
    if (i % 500 == 0) table.add({.session = 99}, reportOf(i, {"busy"}, 1000), i / 100);
  }
  const View view = table.view({Query::kJobs | Query::kFiles | Query::kMounts}, {}, 2000);
  CHECK(view.jobs.size() <= ActivityTable::kJobsMax);
  CHECK(view.files.size() == ActivityTable::kViewFilesMax);
  CHECK(view.files[0].readBytes == 49'000);
  CHECK(view.mounts.size() == 1);  // the other session has ended
  CHECK(table.view({.parts = Query::kJobs, .job = "busy"}, {}, 2000).jobs.at(0).usage[kReadBytes] ==
        49'000);
  CHECK(table.view({Query::kJobs}, {}, 2000 + ActivityTable::kJobLifetimeMs).jobs.empty());
}

TEST_CASE("thousands of mounts report less often") {
  auto table = newTable();
  for (uint64_t session = 100; session < 5100; ++session)
    table.add({.session = session}, reportOf(1, {"big"}, 1), 0);
  CHECK(table.view({}, {}, 2000).intervalMilliseconds == 10'000);
  CHECK(table.view({}, {}, 100'000).intervalMilliseconds == 1000);
}

TEST_CASE("a job that has expired and returns is not compared with its old row") {
  auto table = newTable();
  table.add({.session = 1}, reportOf(1, {"job"}, 1000), 0);
  const View before = table.view({Query::kJobs}, {}, 0);
  table.add({.session = 1}, reportOf(2, {"job"}, 10), 700'000);
  CHECK(
      changeBetween(before, table.view({Query::kJobs}, {}, 700'000)).jobs.at(0).usage[kReadBytes] ==
      10);
}

}  // namespace trainfs::activity_table_test
