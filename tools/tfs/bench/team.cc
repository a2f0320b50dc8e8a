#include "tfs/bench/team.h"

#include <spdlog/fmt/fmt.h>
#include <sys/xattr.h>

#include <algorithm>
#include <cerrno>
#include <numeric>
#include <thread>
#include <utility>

#include "admin/cluster/parallel.h"
#include "admin/output/json_text.h"
#include "tfs/doctor/examination.h"

namespace trainfs::tfs::bench {
namespace {

using nlohmann::json;

constexpr const char *kMessageXattr = "user.tfs-bench.message",
                     *kTasksXattr = "user.tfs-bench.tasks";
constexpr int kMessageVersion = 1;
// The ranks that wait send the MDS about this many requests per second. Beyond a thousand ranks
// they send more, because the pauses would otherwise use up the time of the run.
constexpr double kPollsPerSecond = 2000, kPollSecondsMin = 0.01, kPollSecondsMax = 0.5;
constexpr size_t kRanksPerPoll = 64;
constexpr double kCleanUpWaitSeconds = 10;

// Returns an empty object if there is none yet.
json readMessage(const std::string& path, const char* name = kMessageXattr) {
  std::string text(kXattrValueBytesMax, '\0');
  const ssize_t bytes = getxattr(path.c_str(), name, text.data(), text.size());
  text.resize(std::max<ssize_t>(bytes, 0));
  const json message = json::parse(text, nullptr, false);
  return message.is_object() ? message : json::object();
}

// Returns an errno.
int writeMessage(const std::string& path, const json& message, const char* name = kMessageXattr) {
  const std::string text = jsonLine(message);
  return setxattr(path.c_str(), name, text.data(), text.size(), 0) == 0 ? 0 : errno;
}

void requireSent(int error) {
  if (error != 0) throw systemFailure("send a message to the other ranks", error);
}

double wallClockSeconds() {
  return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
}

}  // namespace

Team::Team(RunDirectory& directory, Launch launch, std::string node, double runSeconds)
    : directory_(directory),
      launch_(std::move(launch)),
      runSeconds_(runSeconds),
      pollSeconds_(std::clamp(launch_.ranks / kPollsPerSecond, kPollSecondsMin, kPollSecondsMax)),
      nodes_(launch_.ranks) {
  nodes_[launch_.rank] = std::move(node);
}

std::string Team::describe(uint32_t rank) const {
  return fmt::format("rank {}{}", rank, nodes_[rank].empty() ? "" : " on " + nodes_[rank]);
}

void Team::pause() const {
  throwIfSignalled();
  std::this_thread::sleep_until(after(pollSeconds_));
}

bool Team::isCheckDue() {
  if (secondsSince(checkedAt_) < std::max(0.5, 4 * pollSeconds_)) return false;
  checkedAt_ = Clock::now();
  return true;
}

void Team::assemble(double timeoutSeconds) {
  const Instant deadline = after(timeoutSeconds);
  if (launch_.rank != 0) return joinLeader(deadline, timeoutSeconds);
  for (; !directory_.create(); pause())
    if (Clock::now() > deadline)
      throw Failure(EBUSY, "another run has the same ID; give each run its own --run-id");
  requireSent(writeMessage(pathOf(directory_.ownFile()), {{"step", Step::kJoin},
                                                          {"version", kMessageVersion},
                                                          {"ranks", launch_.ranks},
                                                          {"node", nodes_[0]},
                                                          {"seconds", runSeconds_}}));
}

// Only a run that has not started takes ranks. An earlier one can have the same ID.
void Team::joinLeader(Instant deadline, double timeoutSeconds) {
  for (bool isTaken = false;; pause()) {
    const json offer =
        directory_.findLeader() ? readMessage(pathOf(directory_.leaderFile())) : json::object();
    if (offer.value("step", Step::kEnd) == Step::kJoin) {
      if (offer.value("version", 0) != kMessageVersion)
        throw Failure(EPROTO, "rank 0 runs another version of tfs; install the same on all nodes");
      if (offer.value("ranks", 0U) != launch_.ranks)
        throw Failure(EINVAL, fmt::format("rank 0 expects {} ranks, not {}",
                                          offer.value("ranks", 0U), launch_.ranks));
      nodes_[0] = offer.value("node", "");
      isTaken = !directory_.join();
      if (!isTaken) {
        moveProcessDeadline(offer.value("seconds", 0.0) + kCleanUpWaitSeconds);
        return report(Step::kJoin);
      }
    }
    if (Clock::now() < deadline) continue;
    if (isTaken) throw Failure(EBUSY, fmt::format("another process is rank {}", launch_.rank));
    throw Failure(ETIMEDOUT, fmt::format("rank 0 did not appear within {:.0f} s; all ranks need "
                                         "the same user, directory and run ID",
                                         timeoutSeconds));
  }
}

json Team::readAnnouncement() {
  // In this order, because rank 0 announces the end before it exits.
  const bool isDead = isCheckDue() && !directory_.isAlive(0);
  json message = readMessage(pathOf(directory_.leaderFile()));
  if (const int code = message.value("error", 0); code != 0) {
    isFailureKnown_ = true;
    throw Failure(code, message.value("why", ""));
  }
  if (isDead && message.value("step", Step::kJoin) != Step::kEnd)
    throw Failure(ESRCH, describe(0) + " has died");
  return message;
}

void Team::watch() {
  throwIfSignalled();
  if (launch_.rank != 0 && secondsSince(checkedAt_) > std::max(1.0, 8 * pollSeconds_))
    readAnnouncement();
}

bool Team::take(uint32_t rank, Step step, const json& message) {
  if (message.contains("node")) nodes_[rank] = message.value("node", "");
  if (const int code = message.value("error", 0); code != 0)
    throw Failure(code, describe(rank) + ": " + message.value("why", ""));
  return message.value("step", Step::kEnd) == step;
}

std::vector<json> Team::gather(Step step, Instant deadline) {
  std::vector<json> bodies(launch_.ranks);
  std::vector<uint32_t> missing(launch_.ranks - 1);
  std::iota(missing.begin(), missing.end(), 1);
  while (!missing.empty()) {
    const bool isLate = Clock::now() > deadline;
    const size_t count = isLate ? missing.size() : std::min(missing.size(), kRanksPerPoll);
    const std::vector<uint32_t> polled(missing.begin(), missing.begin() + count);
    const bool checks = isCheckDue();
    // A rank that has failed says why before it exits.
    const auto states = mapInParallel(polled, [&](uint32_t rank) {
      const bool isDead = checks && !directory_.isAlive(rank);
      return std::pair(isDead, readMessage(directory_.pathOfRank(rank)));
    });
    throwIfSignalled();
    missing.erase(missing.begin(), missing.begin() + count);
    std::vector<std::string> late;
    for (size_t i = 0; i < count; ++i) {
      const auto& [isDead, message] = states[i];
      const bool hasReported = take(polled[i], step, message);
      if (isDead)
        throw Failure(ESRCH,
                      fmt::format("{} has died during {}", describe(polled[i]), kindOf(step).name));
      if (hasReported) {
        bodies[polled[i]] = message.value("body", json());
      } else {
        missing.push_back(polled[i]);
        late.push_back(describe(polled[i]));
      }
    }
    if (late.empty()) continue;
    if (!isLate)
      pause();
    else if (step == Step::kJoin)
      throw Failure(ETIMEDOUT, "timed out waiting for " + listSome(late) +
                                   " to start; all ranks need the same user, directory and run "
                                   "ID. To run alone, give --ranks 1.");
    else
      throw Failure(ETIMEDOUT, fmt::format("timed out waiting for {} during {}", listSome(late),
                                           kindOf(step).name));
  }
  return bodies;
}

void Team::assign(const std::vector<Tasks>& tasks, const Allowance& allowance) {
  std::vector<uint32_t> ranks(launch_.ranks - 1);
  std::iota(ranks.begin(), ranks.end(), 1);
  const auto errors = mapInParallel(ranks, [&](uint32_t rank) {
    const json message = {{"tasks", encodeTasks(tasks[rank])},
                          {"bytes", allowance.bytes},
                          {"files", allowance.smallFiles},
                          {"threads", allowance.threads}};
    return writeMessage(directory_.pathOfRank(rank), message, kTasksXattr);
  });
  std::ranges::for_each(errors, requireSent);
}

Tasks Team::ownTasks(Allowance& allowance) const {
  const json message = readMessage(pathOf(directory_.ownFile()), kTasksXattr);
  allowance = {message.at("bytes"), message.at("files"), message.at("threads")};
  return decodeTasks(message.at("tasks"));
}

// Polling alone would let the ranks start at different times, and so inflate the sum of their
// rates.
void Team::announce(const Announcement& announcement) {
  if (launch_.ranks == 1) return;
  const Instant start = after(3 * pollSeconds_);
  requireSent(
      writeMessage(pathOf(directory_.ownFile()), {{"step", announcement.step},
                                                  {"seconds", announcement.seconds},
                                                  {"limit", announcement.limitSeconds},
                                                  {"at", wallClockSeconds() + 3 * pollSeconds_}}));
  std::this_thread::sleep_until(start);
}

Announcement Team::awaitStep(Step previous) {
  for (;; pause()) {
    const json message = readAnnouncement();
    const Step step = std::min(message.value("step", Step::kJoin), Step::kEnd);
    if (step <= previous) continue;
    const double wait = message.value("at", 0.0) - wallClockSeconds();
    std::this_thread::sleep_until(after(std::clamp(wait, 0.0, 3 * pollSeconds_)));
    return {step, message.value("seconds", 0.0), message.value("limit", 0.0)};
  }
}

void Team::report(Step step, const json& body) {
  requireSent(writeMessage(pathOf(directory_.ownFile()),
                           {{"step", step}, {"node", nodes_[launch_.rank]}, {"body", body}}));
}

void Team::leave(const Failure& outcome) {
  if (launch_.ranks == 1 || !directory_.ownFile()) return;
  if (launch_.rank != 0 && (!outcome || isFailureKnown_)) return;
  writeMessage(pathOf(directory_.ownFile()), {{"step", Step::kEnd},
                                              {"node", nodes_[launch_.rank]},
                                              {"error", outcome.code},
                                              {"why", outcome.message}});
}

void Team::awaitCleanUp() {
  if (launch_.rank == 0 || !directory_.ownFile()) return;
  const Instant deadline = after(kCleanUpWaitSeconds);
  while (directory_.isInUse() && Clock::now() < deadline)
    std::this_thread::sleep_until(after(pollSeconds_));
}

}  // namespace trainfs::tfs::bench
