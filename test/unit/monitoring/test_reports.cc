#include <catch2/catch_test_macros.hpp>

#include "admin/output/html.h"
#include "tfs/activity/profile_report.h"

namespace trainfs::reports_test {

using namespace trainfs::tfs;

activity::View viewWithWrites(uint64_t epoch, uint64_t writtenBytes) {
  activity::View view{.epoch = epoch};
  view.jobs.push_back({.files = {{.inode = {9}, .writtenBytes = writtenBytes}}, .row = 1});
  view.jobs[0].usage[activity::kWriteBytes] = writtenBytes;
  return view;
}

TEST_CASE("a profile of a week stays small, adds up over a failover, and finds the checkpoints") {
  ProfileRecorder recorder;
  uint64_t sinceFailover = 0, all = 0;
  for (int second = 0; second <= 7 * 86400; second += 10) {
    if (second == 300'000) sinceFailover = 0;
    const uint64_t written = second % 86400 == 43200 ? 100 * kGiB : 2 * kMiB;
    all += written;
    recorder.add(viewWithWrites(second < 300'000 ? 1 : 2, sinceFailover += written), second);
  }
  const Profile profile = recorder.result();
  CHECK(profile.usage[activity::kWriteBytes] == all);
  CHECK(profile.files.at(0).writtenBytes == all);
  CHECK(profile.hasGap);
  CHECK(profile.timeline.size() <= ProfileRecorder::kSpansMax);
  CHECK(profile.timeline.size() >= ProfileRecorder::kSpansMax / 2);
  CHECK(writeBursts(profile.timeline).size() == 7);
}

TEST_CASE("text and attributes cannot become markup") {
  const std::string name = "\"'><script>&\x1b";
  const auto page = Html::page(name, Html::element("p", {{"title", name}}, name));
  CHECK(page.find("<script") == std::string::npos);
  CHECK(page.find(R"(<p title="&#34;&#39;&#62;&#60;script&#62;&#38;\x1b">)") != std::string::npos);
}

}  // namespace trainfs::reports_test
