#include <catch2/catch_test_macros.hpp>
#include <future>

#include "client/activity/callers.h"
#include "client/activity/job_lookup.h"
#include "client/activity/reread_sampler.h"

namespace trainfs::callers_test {

using namespace trainfs::client;
using namespace std::chrono_literals;
using namespace std::string_literals;

std::string jobFor(const std::string& environment, const std::string& groups = "0::/user.slice",
                   const std::string& commandLine = "/usr/bin/python3\0train.py"s) {
  const ProcessFiles files{environment, [&](const std::string& name) {
                             return name == "cgroup" ? groups : commandLine;
                           }};
  return jobOfProcess(files, 1000, {"RUN"}).value_or(activity::JobKey()).name;
}

TEST_CASE("the job comes from a variable, the pod, the control group or the program") {
  CHECK(jobFor("SLURM_JOB_ID=12\0RUN=mine\0"s) == "mine");
  CHECK(jobFor("RUN=\0RUNNER=x\0SLURM_JOB_ID=12"s) == "12");
  CHECK(jobFor("HOSTNAME=pod-1\0KUBERNETES_SERVICE_HOST=10.0.0.1"s) == "pod-1");
  CHECK(jobFor("HOSTNAME=login1") == "python3.1000");
  CHECK(jobFor("", "0::/system.slice/slurmstepd.scope/job_77/step_0/user/task_0") == "77");
  CHECK(jobFor("",
               "0::/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod1a_2b.slice/x") ==
        "pod-1a-2b");
  CHECK(jobFor("", "4:memory:/kubepods/besteffort/pod1a-2b/x") == "pod-1a-2b");
  CHECK(jobFor("", "", "-bash") == "bash.1000");
  CHECK(jobFor("", "", "ray::Worker.run /a/b") == "ray.1000");
  CHECK(jobFor("", "", "").empty());
  CHECK(jobFor("RUN=" + std::string(95, 'x') + "\xc3\xa9") == std::string(95, 'x'));
}

CallEvent readEvent(uint64_t offset, uint64_t bytes, std::chrono::milliseconds begun = 0ms) {
  const CallEvent::Clock::time_point start(1h);
  return {.kind = CallEvent::Kind::kRead,
          .file = {5},
          .offsetBytes = offset,
          .bytes = bytes,
          .begun = start + begun,
          .ended = start + begun + 10ms};
}

TEST_CASE("requests that overlap block a thread once, and reordered read-ahead is sequential") {
  Caller caller(1, 0);
  caller.count(readEvent(0, kMiB));
  caller.count(readEvent(2 * kMiB, kMiB, 1ms));
  caller.count(readEvent(kMiB, kMiB, 2ms));
  caller.count(readEvent(kGiB, 4096, 100ms));
  const auto usage = caller.take().value().usage;
  CHECK(usage[activity::kBlockedTime] == 22'000);
  CHECK(usage[activity::kReadTime] == 40'000);
  CHECK(usage[activity::kSequentialReads] == 3);
  CHECK(usage[activity::kSmallRandomReads] == 1);
  CHECK(!caller.take());
}

TEST_CASE("a lookup that blocks delays no request for long, and no byte of many threads is lost") {
  std::promise<void> release;
  Callers callers([blocked = release.get_future().share()](int, uint32_t, const auto&) {
    blocked.wait();
    return std::optional<activity::JobKey>();
  });
  const int threads = 2 * Callers::kCallersMax;
  for (int thread = 1; thread <= threads; ++thread)
    callers.find(thread, 7, true)->count(readEvent(0, 1));
  uint64_t bytes = 0, rows = 0;
  callers.collect([&](const activity::JobUse& use) {
    bytes +=
        use.key == activity::JobKey{activity::kUnknownJob, 7} ? use.usage[activity::kReadBytes] : 0;
    ++rows;
  });
  CHECK(bytes == threads);
  CHECK(rows == Callers::kCallersMax + 1);
  release.set_value();
}

TEST_CASE("the sampler finds the second epoch of a large data set, and its size") {
  RereadSampler sampler;
  const RereadSampler::Clock::time_point now(100h);
  const auto epoch = [&] {
    for (uint64_t file = 1; file <= 100; ++file)
      for (uint64_t at = 0; at < kGiB; at += kMiB) sampler.read({file}, {at, kMiB}, now);
  };
  epoch();
  CHECK(sampler.rereadBytes() == 0);
  epoch();
  for (const uint64_t bytes : {sampler.rereadBytes(), sampler.workingSetBytes(now, now)})
    CHECK((bytes > 90 * kGiB && bytes < 110 * kGiB));
  CHECK(sampler.workingSetBytes(now, now + 25h) == 0);
}

}  // namespace trainfs::callers_test
