#include "mds/maintenance/buckets/task_queue.h"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cerrno>
#include <set>

#include "lib/cpp/seed.h"

namespace trainfs::mds::task_queue_test {

using Kind = TaskQueue::Kind;
using Urgency = TaskQueue::Urgency;
using Progress = TaskQueue::Progress;
using Tasks = std::vector<TaskQueue::Assignment>;
using Files = std::vector<uint64_t>;

TaskQueue::Subject restoreOf(uint64_t file, std::string bucket = "a") {
  return {Kind::kRestore, {file}, std::move(bucket)};
}

Files filesOf(const Tasks& tasks) {
  Files files;
  for (const auto& task : tasks) files.push_back(task.subject.file.value);
  return files;
}

struct Scene {
  explicit Scene(const TaskQueue::Limits& limits = {})
      : queue(limits, 100, now, [this](uint64_t task) { ended.push_back(task); }) {}

  uint64_t submit(const TaskQueue::Subject& subject, Urgency urgency = Urgency::kCommand) {
    const auto task = queue.submit(subject, urgency, now);
    REQUIRE(task.ok());
    return *task;
  }
  void wait(uint64_t agent, uint32_t room, const std::string& problem = {}) {
    REQUIRE(queue.beginTake(agent, "agent", {{"a", {room, problem}}, {"b", {room, {}}}}, now));
  }
  // Without `isReceived`, the agent says nothing afterwards.
  Tasks take(uint64_t agent = 1, uint32_t room = 100, bool isReceived = true) {
    wait(agent, room);
    auto tasks = queue.assign(now)[agent];
    if (isReceived) wait(agent, 0);
    queue.endTake(agent, now);
    return tasks;
  }
  bool report(const TaskQueue::Assignment& task, Progress state, int error = 0) {
    return queue.report(1, {task.run, state, error, "said", "progress"}, now);
  }
  void pass(kj::Duration time) {
    for (const auto end = now + time; now < end; queue.tick(now)) now += 250 * kj::MILLISECONDS;
  }
  TaskQueue::BucketSummary first() { return queue.buckets(now).front(); }

  kj::TimePoint now = kj::origin<kj::TimePoint>() + 1 * kj::HOURS;
  std::vector<uint64_t> ended;
  TaskQueue queue;
};

TEST_CASE("a thousand readers of a file share one task", "[buckets]") {
  Scene scene;
  const uint64_t task = scene.submit(restoreOf(7), Urgency::kReader);
  for (int i = 0; i < 1000; ++i) REQUIRE(scene.submit(restoreOf(7), Urgency::kReader) == task);
  const auto taken = scene.take();
  REQUIRE(filesOf(taken) == Files{7});
  REQUIRE(scene.submit(restoreOf(7), Urgency::kReader) == task);
  REQUIRE(scene.first().blockedFiles == 1);
  scene.queue.finish(restoreOf(7), "done", scene.now);
  REQUIRE(scene.ended == Files{task});
  REQUIRE(scene.queue.find(restoreOf(7), task)->progress == "done");
  REQUIRE(!scene.queue.find(restoreOf(8), task));
  REQUIRE(!scene.report(taken[0], Progress::kEnded, EIO));
  scene.pass(TaskQueue::kOutcomeLifetime + TaskQueue::kOfferLifetime);
  REQUIRE(!scene.queue.find(restoreOf(7), task));
  REQUIRE(!scene.queue.needsTicks());
}

TEST_CASE("readers come first, and promote a task while they wait", "[buckets]") {
  Scene scene;
  scene.submit(restoreOf(1), Urgency::kPrefetch);
  scene.submit(restoreOf(2), Urgency::kPrefetch);
  scene.submit(restoreOf(3));
  scene.submit({Kind::kReclaim, kNoInode, "a"});
  scene.submit(restoreOf(4), Urgency::kReader);
  scene.submit(restoreOf(2), Urgency::kReader);
  scene.submit(restoreOf(4), Urgency::kPrefetch);
  SECTION("in order") {
    REQUIRE(filesOf(scene.take()) == Files{4, 2, 0, 3, 1});
  }
  SECTION("a reader has gone") {
    scene.pass(10 * kj::SECONDS);
    scene.submit(restoreOf(2), Urgency::kReader);
    scene.pass(10 * kj::SECONDS);
    REQUIRE(scene.first().blockedFiles == 1);
    REQUIRE(scene.first().longestWait == 20 * kj::SECONDS);
    REQUIRE(filesOf(scene.take()) == Files{2, 0, 3, 4, 1});
  }
}

TEST_CASE("a full queue has room for readers and for other buckets", "[buckets]") {
  Scene scene({.tasks = 6,
               .tasksPerBucket = 4,
               .reserve = 2,
               .reservePerBucket = 1,
               .prefetchesPerBucket = 1,
               .buckets = 2});
  const auto refuses = [&](uint64_t file, const char* bucket, Urgency urgency) {
    return scene.queue.submit(restoreOf(file, bucket), urgency, scene.now).errnoOrZero() == EAGAIN;
  };
  scene.submit(restoreOf(1), Urgency::kPrefetch);
  REQUIRE(refuses(2, "a", Urgency::kPrefetch));
  for (const uint64_t file : {2, 3, 4}) scene.submit(restoreOf(file));
  REQUIRE(refuses(5, "a", Urgency::kCommand));
  scene.submit(restoreOf(5), Urgency::kReader);
  REQUIRE(refuses(6, "a", Urgency::kReader));
  scene.submit(restoreOf(4), Urgency::kReader);
  scene.submit(restoreOf(6, "b"));
  REQUIRE(refuses(7, "b", Urgency::kCommand));
  REQUIRE(refuses(7, "c", Urgency::kReader));
  scene.submit(restoreOf(7, "b"), Urgency::kReader);
}

TEST_CASE("waiting agents share the tasks", "[buckets]") {
  Scene scene;
  for (uint64_t file = 1; file <= 10; ++file) scene.submit(restoreOf(file));
  scene.submit({Kind::kExport, {11}, {}});
  scene.submit(restoreOf(12, "unknown"));
  scene.wait(1, 100);
  scene.wait(2, 100);
  scene.wait(3, 1);
  auto given = scene.queue.assign(scene.now);
  REQUIRE(given[1].size() + given[2].size() + given[3].size() == 11);
  REQUIRE(given[1].size() == 5);
  REQUIRE(given[3].size() == 1);

  scene.submit(restoreOf(13), Urgency::kReader);
  scene.wait(3, 0);
  REQUIRE(scene.queue.waitsWithoutRoom(3, true));
  scene.wait(3, 100, "cannot connect");
  scene.wait(1, 100);
  REQUIRE(filesOf(scene.queue.assign(scene.now)[1]) == Files{13});
}

TEST_CASE("tasks return when their agent is gone or silent", "[buckets]") {
  Scene scene;
  for (const uint64_t file : {1, 2, 3}) scene.submit(restoreOf(file));
  Tasks taken;
  SECTION("its session ends") {
    taken = scene.take(1, 2);
    scene.queue.dropAgent(1);
  }
  SECTION("the reply was lost") {
    taken = scene.take(1, 2, false);
    scene.pass(TaskQueue::kReceiptTimeout + 1 * kj::SECONDS);
  }
  SECTION("its reports stop") {
    taken = scene.take(1, 2);
    for (int i = 0; i < 3; ++i) {
      scene.pass(20 * kj::SECONDS);
      for (const auto& task : taken) REQUIRE(scene.report(task, Progress::kRunning));
    }
    scene.pass(TaskQueue::kLease + 1 * kj::SECONDS);
  }
  REQUIRE(filesOf(scene.take(1)) == Files{1, 2, 3});
  REQUIRE(!scene.report(taken[0], Progress::kEnded, EIO));
  REQUIRE(scene.ended.empty());
}

TEST_CASE("an unreachable bucket is retried slowly, and delays no other", "[buckets]") {
  Scene scene;
  for (uint64_t file = 1; file <= 1000; ++file) scene.submit(restoreOf(file));
  size_t tries = 0;
  for (uint64_t round = 0; round < 240; ++round) {
    scene.submit(restoreOf(2000 + round, "b"));
    for (const auto& task : scene.take(1, 1)) {
      const bool fails = task.subject.bucket == "a";
      tries += fails ? 1 : 0;
      REQUIRE(scene.report(task, fails ? Progress::kRetry : Progress::kEnded));
    }
    REQUIRE(scene.ended.size() == round + 1);
    scene.pass(250 * kj::MILLISECONDS);
  }
  REQUIRE((tries > 10 && tries < 25));
  const uint64_t task = scene.submit(restoreOf(1), Urgency::kReader);
  REQUIRE(scene.queue.find(restoreOf(1), task)->message == "said");
  REQUIRE(filesOf(scene.take(1, 1)) == Files{1});
  REQUIRE(scene.first().failures == 0);
}

TEST_CASE("the retry of a new file's export delays no other", "[buckets]") {
  Scene scene;
  scene.submit({Kind::kExport, {1}, ""});
  REQUIRE(scene.report(scene.take().at(0), Progress::kRetry));
  scene.submit({Kind::kExport, {2}, ""});
  REQUIRE(filesOf(scene.take()) == Files{2});
  scene.pass(TaskQueue::kRetryDelayLeast);
  REQUIRE(filesOf(scene.take()) == Files{1});
}

TEST_CASE("a dropped prefetch does not fail a reader that has come since", "[buckets]") {
  Scene scene;
  scene.submit(restoreOf(1), Urgency::kPrefetch);
  scene.submit(restoreOf(2), Urgency::kPrefetch);
  const auto taken = scene.take();
  const uint64_t task = scene.submit(restoreOf(2), Urgency::kReader);
  for (const auto& each : taken) REQUIRE(scene.report(each, Progress::kEnded, ENOSPC));
  REQUIRE(scene.queue.roomForPrefetches("a", scene.now) == 0);
  REQUIRE(scene.queue.roomForPrefetches("a", scene.now + TaskQueue::kPrefetchPause) > 0);
  const auto again = scene.take();
  REQUIRE(filesOf(again) == Files{2});
  REQUIRE(again[0].urgency == Urgency::kReader);
  REQUIRE(scene.report(again[0], Progress::kEnded, ENOSPC));
  REQUIRE(scene.queue.find(restoreOf(2), task)->error == ENOSPC);
  REQUIRE(scene.first().failures == 1);
}

TEST_CASE("a failed probe and a conflict are not failures of the bucket", "[buckets]") {
  Scene scene;
  const auto failuresAfter = [&](const TaskQueue::Subject& subject, int error) {
    const uint64_t task = scene.submit(subject);
    REQUIRE(scene.report(scene.take().at(0), Progress::kEnded, error));
    REQUIRE(scene.queue.find(subject, task)->error == error);
    return scene.first().failures;
  };
  REQUIRE(failuresAfter({Kind::kProbe, kNoInode, "a"}, EACCES) == 0);
  REQUIRE(failuresAfter({Kind::kExport, {1}, "a"}, EEXIST) == 0);
  REQUIRE(failuresAfter({Kind::kExport, {2}, "a"}, EACCES) == 1);
}

TEST_CASE("a refresh that is asked for while one runs follows it", "[buckets]") {
  Scene scene;
  const TaskQueue::Subject refresh{Kind::kRefresh, kNoInode, "a"};
  const uint64_t first = scene.submit(refresh);
  REQUIRE(scene.submit(refresh) == first);
  const auto taken = scene.take();
  const uint64_t second = scene.submit(refresh);
  REQUIRE((second != first && scene.submit(refresh) == second));
  REQUIRE(scene.take().empty());
  REQUIRE(scene.report(taken[0], Progress::kEnded));
  REQUIRE(scene.queue.find(refresh, first)->hasEnded);
  REQUIRE(!scene.queue.find(refresh, second)->hasEnded);
  REQUIRE(scene.report(scene.take().at(0), Progress::kEnded));
  REQUIRE(scene.ended == Files{first, second});
}

TEST_CASE("a bucket counts as offered for a while", "[buckets]") {
  Scene scene;
  REQUIRE(scene.queue.isOffered("a", scene.now));
  scene.pass(TaskQueue::kOfferLifetime);
  REQUIRE(!scene.queue.isOffered("a", scene.now));
  scene.take();
  REQUIRE((scene.queue.isOffered("a", scene.now) && scene.queue.isOffered("", scene.now)));
  REQUIRE(!scene.queue.isOffered("c", scene.now));
  scene.pass(TaskQueue::kOfferLifetime);
  REQUIRE(!scene.queue.isOffered("a", scene.now));
}

TEST_CASE("every command ends once, whatever the agents do", "[buckets]") {
  SEEDED(random);
  Scene scene({.tasksPerTake = 4, .outcomeBytes = 2000});
  std::set<uint64_t> commands;
  std::vector<std::pair<uint64_t, uint64_t>> runs;  // agent and run
  for (int step = 0; step < 5000; ++step) {
    const uint64_t agent = random.between(1, 3), file = random.between(1, 40),
                   choice = random.between(0, 11);
    const auto kind = static_cast<Kind>(random.between(0, 5));
    const TaskQueue::Subject subject{kind, {file}, file % 2 == 0 ? "a" : "b"};
    if (choice < 2) {
      commands.insert(scene.submit(subject));
    } else if (choice < 4) {
      const auto urgency = choice == 2 ? Urgency::kReader : Urgency::kPrefetch;
      const auto task = scene.queue.submit(restoreOf(file, subject.bucket), urgency, scene.now);
      REQUIRE((task.ok() || urgency == Urgency::kPrefetch));
    } else if (choice < 6) {
      for (const auto& task : scene.take(agent, 5, choice == 4)) runs.emplace_back(agent, task.run);
    } else if (choice < 9 && !runs.empty()) {
      const auto [by, run] =
          runs[runs.size() - 1 - random.between(0, std::min<size_t>(runs.size() - 1, 20))];
      const auto state = static_cast<Progress>(random.between(0, 2));
      scene.queue.report(by, {run, state, file % 3 == 0 ? EIO : 0, {}, {}}, scene.now);
    } else if (choice == 9) {
      scene.queue.finish(restoreOf(file), {}, scene.now);
    } else if (choice == 10 && file < 5) {
      scene.queue.dropAgent(agent);
    } else {
      scene.pass(500 * kj::MILLISECONDS);
    }
  }
  scene.pass(2 * TaskQueue::kLease);
  for (Tasks tasks; !(tasks = scene.take()).empty();)
    for (const auto& task : tasks) REQUIRE(scene.report(task, Progress::kEnded));
  const std::set<uint64_t> ended(scene.ended.begin(), scene.ended.end());
  REQUIRE(ended.size() == scene.ended.size());
  REQUIRE(std::ranges::includes(ended, commands));
  for (const auto& bucket : scene.queue.buckets(scene.now))
    REQUIRE(bucket.queued + bucket.running + bucket.blockedFiles == 0);
}

}  // namespace trainfs::mds::task_queue_test
